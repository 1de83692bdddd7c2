package reports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/internal/job"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// filing names the job of Run.
const filing = "file waiting reports"

// A filer is the memory of Run. A node that takes over begins with a sweep of all waiting reports,
// so nothing is lost with it.
type filer struct {
	*Service
	passes  int
	started bool
	// seen is the last entry of the change feed that was looked at.
	seen uint64
	// corrected is set if a change may have made a question moot.
	corrected bool
	// due holds the IDs of reports to try, and failed those to try again a little later.
	due, failed map[string]bool
	// sweep and doubts hold the IDs that are left of two slow rounds, the oldest report first. The
	// round of doubts began at the index doubtsAt of the log.
	sweep, doubts []string
	doubtsAt      uint64
}

// Run files waiting reports when their images come, until ctx ends. Every node runs it, and one
// of them does the work.
func (s *Service) Run(ctx context.Context) {
	var f *filer
	owner := func(ring job.Ring) bool {
		if !job.OneNode("hl7 reports")(ring) {
			f = nil
		} else if f == nil {
			f = &filer{Service: s, due: map[string]bool{}, failed: map[string]bool{}}
		}
		return f != nil
	}
	s.cfg.Ring.Run(ctx, job.Job{Name: filing, Owner: owner, Every: passEvery, Step: func(ctx context.Context) error { return f.pass(ctx) }})
}

func (f *filer) pass(ctx context.Context) (err error) {
	if f.passes%doubtPasses == 0 {
		maps.Copy(f.due, f.failed)
		clear(f.failed)
	}
	if f.passes == 0 {
		f.seen, err = f.cfg.Catalog.LastChange(ctx)
		if !f.started { // the previous owner may have left moves unseen
			f.seen -= min(f.seen, changesAgain)
		}
		f.started, f.corrected = true, true
	} else if err = f.followChanges(ctx); errors.Is(err, catalog.ErrTooOld) {
		f.passes = 0
		return nil
	}
	if err == nil {
		err = f.markDue(ctx)
	}
	if err != nil {
		return err
	}
	f.passes++
	f.tryDue(ctx)
	if len(f.failed) == 0 {
		f.cfg.Ring.Jobs().KeepParts(filing, nil)
	}
	if f.corrected {
		err = f.endMootQuestions(ctx)
		f.corrected = err != nil
	}
	return err
}

// markDue marks the new reports, and the next few of each round.
func (f *filer) markDue(ctx context.Context) (err error) {
	if f.passes == 0 || f.passes%sweepPasses == 0 && len(f.sweep) == 0 {
		f.sweep, err = f.inStates(ctx, stateWaiting, stateDoubt)
	} else if applied := f.cfg.Catalog.Applied(); f.passes%doubtPasses == 0 && len(f.doubts) == 0 && applied != f.doubtsAt {
		if f.doubts, err = f.inStates(ctx, stateDoubt); err == nil {
			f.doubtsAt = applied
		}
	}
	if err != nil {
		return err
	}
	due, err := f.inStates(ctx, stateNew)
	if err != nil {
		return err
	}
	for _, round := range []*[]string{&f.sweep, &f.doubts} {
		n := min(len(*round), roundAtOnce)
		due, *round = append(due, (*round)[:n]...), (*round)[n:]
	}
	for _, id := range due {
		if !f.failed[id] {
			f.due[id] = true
		}
	}
	return nil
}

// inStates returns the IDs of the reports in some states, in the order of their receipt.
func (f *filer) inStates(ctx context.Context, states ...string) (ids []string, err error) {
	received := map[string]int64{}
	for _, state := range states {
		for row, err := range heads.Scan(ctx, f.cfg.Catalog.Reader, state, state) {
			if err != nil {
				return nil, err
			}
			h, _ := decodeHead(row.Body) // tryDue reports a damaged one
			ids, received[row.Key] = append(ids, row.Key), h.Received.UnixNano()
		}
	}
	slices.SortStableFunc(ids, func(a, b string) int { return cmp.Compare(received[a], received[b]) })
	return ids, nil
}

// followChanges marks the reports that name a study which got images or was corrected. It also
// asks about the reports of moved studies.
func (f *filer) followChanges(ctx context.Context) (err error) {
	f.seen, _, err = job.Follow(ctx, f.cfg.Catalog.Reader, f.seen, job.Follower{
		Gap: func(uint64) error { return catalog.ErrTooOld }, // pass then sweeps all reports
		Page: func(changes []catalog.ChangeEntry) error {
			studies := map[string][]string{} // with the series that have changed
			for _, c := range changes {
				if err := f.questionLate(ctx, c); err != nil && !status.IsNotFound(err) {
					return err
				}
				if c.Kind == catalog.ChangeStored || c.Kind == catalog.ChangeCorrected || c.Kind == catalog.ChangeRejected {
					studies[c.StudyInstanceUID] = appendNew(studies[c.StudyInstanceUID], c.SeriesInstanceUID)
				}
				if (c.Kind == catalog.ChangeCorrected || c.Kind == catalog.ChangeRejected) && c.StudyInstanceUID != "" {
					f.corrected = true
					if err := f.questionMoved(ctx, c.StudyInstanceUID); err != nil && !status.IsNotFound(err) {
						return err
					}
				}
			}
			for study, series := range studies {
				if err := f.cfg.Referrers.Review(ctx, study, series); err != nil && !status.IsNotFound(err) {
					return err
				}
			}
			if f.anyWaits(ctx) {
				for study := range studies {
					if err := f.markReportsOf(ctx, study); err != nil {
						return err
					}
				}
			}
			return nil
		},
	})
	return err
}

// anyWaits spares a ring without waiting reports a search for each new study. After an error it
// reports true.
func (f *filer) anyWaits(ctx context.Context) bool {
	for range f.cfg.Catalog.WorkBetween(ctx, catalog.WorkReport, "", "") {
		return true
	}
	return false
}

func (f *filer) markReportsOf(ctx context.Context, study string) error {
	values := []string{study}
	numbers, err := f.numbersOf(ctx, study)
	if err != nil {
		return err
	}
	for _, n := range numbers {
		values = appendNew(values, n.Number)
	}
	versions, err := List(ctx, f.cfg.Catalog.Reader, study)
	if err != nil {
		return err
	}
	for _, v := range versions {
		values = appendNew(values, v.document.numbers()...)
	}
	for _, value := range values {
		index := lookupIndex(value)
		for record, err := range f.cfg.Catalog.WorkBetween(ctx, catalog.WorkReport, index, index) {
			if err != nil {
				return err
			}
			f.due[string(record.Body)] = true
		}
	}
	return nil
}

// tryDue tries the due reports in the order of their receipt, so that each finds its predecessor.
func (f *filer) tryDue(ctx context.Context) {
	type waiting struct {
		record rec.Row
		head   head
	}
	fail := func(id string, err error) {
		f.failed[id] = true
		f.cfg.Ring.Jobs().Report(ctx, job.Part(filing, "retries"), fmt.Errorf("report %s: %w", id, err))
	}
	var list []waiting
	for id := range f.due {
		var w waiting
		var err error
		if w.record, err = heads.Get(ctx, f.cfg.Catalog.Reader, id); err == nil {
			w.head, err = decodeHead(w.record.Body)
		}
		if err == nil {
			list = append(list, w)
		} else if !status.IsNotFound(err) {
			fail(id, err)
		}
	}
	clear(f.due)
	slices.SortFunc(list, func(a, b waiting) int {
		return cmp.Or(a.head.Received.Compare(b.head.Received), cmp.Compare(a.head.ID, b.head.ID))
	})
	for _, w := range list {
		if err := f.try(ctx, w.record, w.head); err != nil {
			fail(w.head.ID, err)
		}
	}
}

// try files a waiting report if its study has come. If it has waited too long, a curator decides.
func (s *Service) try(ctx context.Context, record rec.Row, h head) error {
	found, err := s.locate(ctx, h.address)
	if err != nil {
		return err
	}
	if len(found.studies) > 0 {
		r, err := s.load(ctx, h)
		if err == nil {
			var kept bool
			if kept, err = s.file(ctx, s.cfg.Ring.AsSystem(), r, found.studies); !kept && err == nil && r.signsByStatus() {
				s.cfg.Log.Warn("a message with the status U found no draft to sign; have the whole report sent", "message", h.Message)
			}
		}
		if err != nil && !errors.Is(err, errRemoved) {
			return err
		}
		return s.remove(ctx, h)
	}
	switch isAsked, answer, err := questionOf(s.cfg.Catalog.Reader, h).State(ctx); {
	case err != nil:
		return err
	case answer == identity.AnswerDrop:
		return s.remove(ctx, h)
	case !isAsked && s.cfg.Now().Sub(h.Received) > AskAfter:
		ask, err := questionOf(s.cfg.Catalog.Reader, h).Ask(ctx, identity.Doubt{Message: h.Message, Patients: h.Patients[:1], At: s.cfg.Now().UTC(),
			Why: "A report has waited for its images since " + h.Received.Format(time.DateOnly) + ". If its study has another accession number, " +
				"attach the study to its order. Otherwise let the report wait, or drop it."})
		if err == nil {
			err = s.cfg.Ring.Records().Commit(ctx, s.cfg.Ring.AsSystem(), ask)
		}
		if err != nil {
			return err
		}
	}
	state := stateWaiting
	if found.doubtful() {
		state = stateDoubt
	}
	if state == record.Index {
		return nil
	}
	if err := s.raise(ctx, h.address, found); err != nil {
		return err
	}
	record.Index = state
	return s.cfg.Ring.Records().Commit(ctx, s.cfg.Ring.AsSystem(), heads.Put(record))
}
