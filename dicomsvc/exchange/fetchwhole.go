package exchange

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A wholeFetch brings a study whose instances the other archive does not list completely. It
// retrieves the study at the STUDY level, and compares what the ring then has with the archive's
// counts and with the counters of the retrieval.
type wholeFetch struct {
	*fetch
	contents remote.Contents

	before, here map[string]string // the ring's instances of the study, and their series
	deleted      map[string]bool   // instances of the archive that were deleted in the ring
	total        int               // sub-operations of the retrieval
}

func (w *wholeFetch) run(ctx context.Context, takes map[string]bool) (err error) {
	w.deleted = map[string]bool{}
	if err := w.look(ctx); err != nil {
		return err
	}
	w.before = w.here
	for uid := range w.before {
		w.beside[uid] = true
	}
	w.summarize(nil)
	if erased, err := w.isErased(ctx, w.StudyInstanceUID); err != nil || erased {
		w.result.Deleted = max(w.contents.Count, len(w.listed), 1)
		w.result.Listed, w.result.Here, w.result.Failed = w.result.Deleted, 0, nil
		return err
	}
	if w.countsAgree() {
		return nil
	}
	var wrong error
	for _, by := range []string{FetchByWADO, FetchByGet, FetchByMove} { // C-MOVE may bring classes that C-GET had no context for
		if !takes[by] || w.By != "" && w.By != by {
			continue
		}
		isFirst, had := w.result.By == "", len(w.here)
		failure, err := w.retrieveStudy(ctx, by)
		if err != nil && isFirst {
			return err
		}
		if failure = cmp.Or(err, failure); isFirst || failure == nil || len(w.here) > had {
			w.result.By, wrong = by, failure
		}
		if wrong == nil || len(w.refused) > 0 {
			break
		}
	}
	if w.result.By == "" {
		return fmt.Errorf("%w: the AE does not accept %s", status.ErrUnsupported, cmp.Or(w.By, "C-GET or C-MOVE"))
	}
	if had := len(w.here); wrong != nil || len(w.missing) > 0 || had+len(w.deleted) < w.contents.Count {
		if err := w.fetchRest(ctx, takes); err != nil {
			return err
		}
		if len(w.here) > had && w.countsAgree() && w.total <= w.contents.Count {
			wrong, w.total = nil, 0
		}
	}
	w.summarize(wrong)
	expected := max(w.contents.Count, w.total)
	switch isEmpty := w.contents.Count == 0 && w.total == 0 && len(w.listed) == 0; {
	case isEmpty: // archives answer the retrieval of an empty study with all kinds of status
	case wrong != nil:
		w.result.Unproven = fmt.Sprintf("%s, and the retrieval of the whole study failed: %v", w.contents.Doubt, wrong)
	case w.result.Listed < expected:
		w.result.Unproven = fmt.Sprintf("the archive counts %d instances, and the ring has %d", expected, w.result.Listed)
	case w.total > 0 && w.total < expected:
		w.result.Unproven = fmt.Sprintf("the archive counts %d instances, and sent %d", expected, w.total)
	}
	return nil
}

// look reads which instances of the study the ring has, and which of the listed ones are missing.
func (w *wholeFetch) look(ctx context.Context) (err error) {
	if w.missing, _, err = w.compare(ctx, w.listed); err != nil {
		return err
	}
	r, done, err := w.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(w.StudyInstanceUID))
	if err != nil {
		return err
	}
	defer done()
	w.here = map[string]string{}
	for l, err := range r.Versions(ctx, w.StudyInstanceUID, "") {
		if status.IsNotFound(err) {
			break
		}
		if err != nil {
			return err
		}
		if l.State != catalog.VersionLimbo {
			w.here[l.Instance.SOPInstanceUID] = l.Instance.SeriesInstanceUID
		}
	}
	for _, in := range w.listed {
		if _, ok := w.here[in.uid]; ok {
			continue
		}
		erased, err := r.Erased(ctx, in.uid, in.series)
		if err != nil {
			return err
		}
		if erased {
			w.deleted[in.uid] = true
		}
	}
	return nil
}

func (w *wholeFetch) isErased(ctx context.Context, uid string) (bool, error) {
	return w.cfg.Catalog.Erased(ctx, uid)
}

// countsAgree reports whether the ring has exactly as many instances as the archive counts, in the
// study and in each series. A ring that has more may have them from elsewhere, which proves nothing.
func (w *wholeFetch) countsAgree() bool {
	left := maps.Clone(w.contents.SeriesCounts)
	for _, series := range w.here {
		if _, counted := left[series]; counted {
			left[series]--
		}
	}
	for _, in := range w.listed {
		if _, counted := left[in.series]; counted && w.deleted[in.uid] {
			left[in.series]--
		}
	}
	for _, n := range left {
		if n != 0 {
			return false
		}
	}
	return w.contents.Count > 0 && len(w.missing) == 0 && len(w.here)+len(w.deleted) == w.contents.Count
}

// summarize fills in the result. wrong is why the AE did not send an instance, if that is known.
func (w *wholeFetch) summarize(wrong error) {
	why := notSent
	if wrong != nil {
		why += ": " + wrong.Error()
	}
	failed := map[string]string{}
	for _, in := range w.missing {
		failed[in.uid] = why
	}
	maps.Copy(failed, w.refused)
	r := &w.result
	r.Failed = nil
	for _, uid := range slices.Sorted(maps.Keys(failed)) {
		if _, ok := w.here[uid]; !ok {
			r.Failed = append(r.Failed, NotFetched{uid, failed[uid]})
		}
	}
	r.Here, r.Deleted, r.Received = len(w.before), len(w.deleted), max(0, len(w.here)-len(w.before))
	r.Listed = r.Here + r.Deleted + r.Received + len(r.Failed)
}

// retrieveStudy asks for the whole study. failure is what the AE answered other than success.
func (w *wholeFetch) retrieveStudy(ctx context.Context, by string) (failure, err error) {
	if by == FetchByWADO {
		return w.retrieveStudyWeb(ctx)
	}
	query := dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, w.StudyInstanceUID)}
	if by == FetchByMove {
		query.SOPClass, query.Destination, query.MessageID = dimse.StudyRootMove, w.cfg.AETitle, w.moveID(ctx)
	}
	client, err := w.dial(ctx, by, w.retrievalCall(by, w.expectedClasses()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	// If the counters show that the list was complete after all and nothing is missing, the rest
	// need not be sent again.
	confirmed := false
	count := func(r dimse.Response) bool {
		c := r.Counters
		total := c.Remaining + c.Completed + c.Failed + c.Warning
		w.total = max(w.total, total)
		confirmed = confirmed || c.Remaining > 0 && len(w.missing) == 0 && w.total == len(w.listed)
		return !confirmed
	}
	var r dimse.Response
	if by == FetchByGet {
		query.Identifier = remote.Marked(client, query.Identifier)
		r, err = client.Get(ctx, query, w.takeUnlessDeleted, count)
	} else {
		r, err = w.move(ctx, client, query, count)
	}
	switch {
	case confirmed:
		return nil, ctx.Err()
	case err != nil:
		failure = err
	case r.Status == dimse.StatusUnknownDestination:
		failure = w.unknownDestination()
	case !dimse.IsSuccess(r.Status) || r.Counters.Failed > 0 || r.Status != dimse.StatusSuccess && r.Counters.Warning == 0:
		failure = &dimse.StatusError{Status: r.Status}
	}
	count(r)
	client.Release(ctx) // the instances are stored however the association ends
	awaited := 0
	if by == FetchByMove {
		awaited = r.Counters.Completed + r.Counters.Warning
	}
	return failure, w.await(ctx, awaited)
}

// expectedClasses returns instances whose classes a C-GET must accept. One without a class stands
// for the instances that the archive did not list.
func (w *wholeFetch) expectedClasses() []listedInstance {
	return append(slices.Clone(w.listed), listedInstance{})
}

// await looks at the ring until it has n instances, since another node may have received them.
func (w *wholeFetch) await(ctx context.Context, n int) error {
	for late := w.cfg.Now().Add(fetchSettle); ; {
		if err := w.look(ctx); err != nil || len(w.here)+len(w.deleted) >= n || !w.cfg.Now().Before(late) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(fetchLook):
		}
	}
}

// takeUnlessDeleted stores an instance of a C-GET. It drops an instance that was deleted in the ring.
func (w *wholeFetch) takeUnlessDeleted(ctx context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	if err := w.noteIfDeleted(ctx, r.SOPInstance); err != nil {
		return dimse.StoreResponse{Status: status.DIMSE(err)}
	}
	return w.take(ctx, r)
}

// noteIfDeleted marks an instance that was deleted in the ring, so that it is not stored again.
func (w *wholeFetch) noteIfDeleted(ctx context.Context, instance string) error {
	if w.beside[instance] || instance == "" {
		return nil
	}
	erased, err := w.isErased(ctx, instance)
	if erased || w.deleted[instance] {
		w.deleted[instance], w.beside[instance] = true, true
	}
	return err
}
