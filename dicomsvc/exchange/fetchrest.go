package exchange

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/notify"
)

// A restFetch asks for series and then for single instances after a wider retrieval has failed.
// Many archives end a retrieval at the first file that they cannot read.
type restFetch struct {
	*fetch
	by string
	// admit, if not nil, is called before an instance is stored.
	admit func(ctx context.Context, instance string) error

	client   *dimse.Client // nil until it is needed, and after an abort
	isOver   bool          // further requests would fail too
	failures int           // since lastGain
	lastGain time.Time

	webFailure error // of the last WADO-RS request that failed
}

// run asks for the given series, and then for each instance that is still missing. It updates
// missing, and returns only errors of the ring.
func (r *restFetch) run(ctx context.Context, series []string) error {
	defer r.release(ctx)
	r.requestSeries(ctx, series)
	if err := r.refresh(ctx, nil); err != nil || len(r.missing) == 0 {
		return err
	}
	moved := r.requestInstances(ctx, func(instance string) bool { return r.refused[instance] != "" })
	return r.refresh(ctx, moved)
}

func (r *restFetch) requestSeries(ctx context.Context, series []string) {
	r.failures, r.lastGain = 0, r.cfg.Now()
	for _, uid := range series {
		r.request(ctx, r.StudyInstanceUID, uid)
	}
}

// requestInstances asks for each missing instance, however the series have failed. It returns the
// instances that the archive has sent by C-MOVE. missing must not be empty.
func (r *restFetch) requestInstances(ctx context.Context, skip func(instance string) bool) map[string]bool {
	r.failures, r.lastGain = 0, r.cfg.Now()
	// Each attempt starts elsewhere, so that a run of slow failures hides no instance for good.
	start := int(uint64(r.cfg.Now().UnixMilli()) % uint64(len(r.missing)))
	moved := map[string]bool{}
	for _, in := range slices.Concat(r.missing[start:], r.missing[:start]) {
		if r.hasGivenUp() || skip(in.uid) {
			continue
		}
		delete(r.refused, in.uid)
		sent := r.request(ctx, r.StudyInstanceUID, in.series, in.uid)
		if sent > 1 { // the archive ignores the IMAGE level, and would send the same again
			break
		}
		moved[in.uid] = sent == 1 && r.by == FetchByMove
	}
	return moved
}

func (r *restFetch) hasGivenUp() bool {
	return r.isOver || r.failures >= restFailuresMin && r.cfg.Now().Sub(r.lastGain) > restTimeout
}

// refresh updates missing. It waits for the moved instances, which another node may have received.
func (r *restFetch) refresh(ctx context.Context, moved map[string]bool) error {
	isMoved := func(in listedInstance) bool { return moved[in.uid] }
	for late := r.cfg.Now().Add(fetchSettle); ; {
		missing, _, err := r.compare(ctx, r.missing)
		if err != nil {
			return err
		}
		if r.missing = missing; !slices.ContainsFunc(missing, isMoved) || !r.cfg.Now().Before(late) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(fetchLook):
		}
	}
}

// request asks for a series or an instance, and returns how many instances the archive sent.
func (r *restFetch) request(ctx context.Context, uids ...string) (sent int) {
	if r.hasGivenUp() || ctx.Err() != nil {
		return 0
	}
	before := r.sent
	if r.by == FetchByWADO {
		r.requestWeb(ctx, uids)
	} else {
		r.requestDIMSE(ctx, uids)
	}
	if r.failures++; r.sent > before {
		r.failures, r.lastGain = 0, r.cfg.Now()
	}
	return r.sent - before
}

func (r *restFetch) requestWeb(ctx context.Context, uids []string) {
	take := r.takePart(ctx)
	err := r.web.Retrieve(ctx, uids, func(instance, transferSyntax string, body io.Reader) error {
		if r.admit != nil {
			if err := r.admit(ctx, instance); err != nil {
				return err
			}
		}
		return take(instance, transferSyntax, body)
	})
	r.isOver, r.webFailure = r.endsFetch(ctx, err), cmp.Or(err, r.webFailure)
}

func (r *restFetch) requestDIMSE(ctx context.Context, uids []string) {
	if r.client == nil {
		client, err := r.dial(ctx, r.by, r.call())
		if r.isOver = err != nil; r.isOver {
			return
		}
		r.client = client
	}
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "SERIES",
		dicom.StudyInstanceUID, uids[0], dicom.SeriesInstanceUID, uids[1])
	if len(uids) == 3 {
		keys.SetStrings(dicom.QueryRetrieveLevel, "IMAGE")
		keys.SetStrings(dicom.SOPInstanceUID, uids[2])
	}
	answer, err := r.unit(ctx, r.client, r.by, keys, r.takeAdmitted)
	if err != nil {
		r.client.Close()
		r.client = nil
	}
	r.isOver = answer.Status == dimse.StatusUnknownDestination
}

func (r *restFetch) call() notify.Call {
	if r.admit != nil { // instances of any class may come that the archive did not list
		return r.retrievalCall(r.by, append(slices.Clone(r.listed), listedInstance{}))
	}
	return r.retrievalCall(r.by, r.missing)
}

func (r *restFetch) takeAdmitted(ctx context.Context, request *dimse.StoreRequest) dimse.StoreResponse {
	if r.admit != nil && r.admit(ctx, request.SOPInstance) != nil {
		return dimse.StoreResponse{Status: dimse.StatusOutOfResources}
	}
	return r.take(ctx, request)
}

func (r *restFetch) release(ctx context.Context) {
	if r.client != nil {
		r.client.Release(ctx) // the instances are stored however the association ends
		r.client.Close()
	}
}

// fetchRest completes the DIMSE retrieval of a study whose list is complete.
func (f *fetch) fetchRest(ctx context.Context, takes map[string]bool) error {
	for _, by := range []string{FetchByGet, FetchByMove} {
		asked := len(f.missing)
		if !takes[by] || f.By != "" && f.By != by || asked == 0 {
			continue
		}
		if err := (&restFetch{fetch: f, by: by}).run(ctx, f.untouchedSeries(f.missing)); err != nil {
			return err
		}
		if f.result.Received == 0 && len(f.missing) < asked {
			f.result.By = by
		}
		f.result.Received += asked - len(f.missing)
	}
	isMissing := map[string]bool{}
	for _, in := range f.missing {
		isMissing[in.uid] = true
	}
	f.result.Failed = slices.DeleteFunc(f.result.Failed, func(n NotFetched) bool { return !isMissing[n.SOPInstanceUID] })
	for i, n := range f.result.Failed {
		if why := f.refused[n.SOPInstanceUID]; why != "" {
			f.result.Failed[i].Why = why
		}
	}
	return nil
}

// untouchedSeries returns the series of which every instance is missing and none was refused.
func (f *fetch) untouchedSeries(missing []listedInstance) (series []string) {
	left := map[string]int{}
	for _, in := range f.listed {
		left[in.series]++
	}
	for _, in := range missing {
		if f.beside[in.uid] || f.refused[in.uid] != "" {
			continue
		}
		if left[in.series]--; left[in.series] == 0 {
			series = append(series, in.series)
		}
	}
	return series
}

// fetchRest completes the retrieval of a study whose list is in doubt.
func (w *wholeFetch) fetchRest(ctx context.Context, takes map[string]bool) error {
	for _, by := range []string{FetchByWADO, FetchByGet, FetchByMove} {
		if !takes[by] || w.By != "" && w.By != by || w.countsAgree() {
			continue
		}
		have := map[string]int{}
		for uid, series := range w.here {
			w.beside[uid] = true
			have[series]++
		}
		series := slices.DeleteFunc(slices.Clone(w.contents.Series), func(uid string) bool {
			return have[uid] > 0 && have[uid] == w.contents.SeriesCounts[uid]
		})
		rest := &restFetch{fetch: w.fetch, by: by, admit: w.noteIfDeleted}
		if err := errors.Join(rest.run(ctx, series), w.look(ctx)); err != nil {
			return err
		}
	}
	return nil
}
