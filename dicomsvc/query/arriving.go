package query

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// errUncopied says that a study could not be fetched in full from the archive that it is migrated
// from. It never leaves the package, because the verdict says it.
var errUncopied = errors.New("the old archive did not send the whole study")

// awaitedOf returns the awaited studies that sel names and view covers.
func (s *Service) awaitedOf(ctx context.Context, p catalog.Principal, view *scope, sel Selection) (list []awaited, err error) {
	e, err := s.finder.elsewhereFor(ctx, p)
	if e == nil || len(sel.StudyInstanceUIDs)+len(sel.PatientIDs) == 0 {
		return nil, err
	}
	if len(sel.StudyInstanceUIDs) > 0 && s.finder.guard.FollowsLinks(p) {
		sel.Issuer = "" // as in studiesOf
	}
	r, done, err := s.finder.backlog.ReaderOf(ctx, backlog.Subject{Studies: sel.StudyInstanceUIDs, Outline: true})
	if err != nil {
		return nil, err
	}
	defer done()
	for a, err := range eachAwaited(ctx, e, r, Clues{catalog.Clues{Studies: sel.StudyInstanceUIDs, PatientIDs: sel.PatientIDs}, true}) {
		if err != nil {
			return nil, err
		}
		if len(sel.PatientIDs) > 0 && (!slices.Contains(sel.PatientIDs, a.Patient.ID) || !(&catalog.Match{PatientKey: a.Patient}).IssuedBy(sel.Issuer)) {
			continue
		}
		if sel.means != nil && !sel.means(a.UID, catalog.Whose{Patient: a.Patient}) {
			continue
		}
		if covered, err := view.study(ctx, a.UID); err != nil {
			return nil, err
		} else if covered {
			list = append(list, a)
		}
	}
	return list, nil
}

// fetch copies the studies one after another. The cause of a failure is left to the migration's
// status, because it names hosts and other details that a reader has no right to.
func (s *Service) fetch(ctx context.Context, studies []awaited) (failure error) {
	e := *s.finder.elsewhere.Load()
	for _, a := range studies {
		if err := e.Fetch(ctx, a.UID); ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err != nil {
			failure = errUncopied
		}
		// Another node may have received the instances.
		s.cfg.Ring.Hear(ctx, a.UID, true)
	}
	return failure
}

// await fetches the awaited studies that sel names. It returns once they are whole, or once the
// instances that sel names by UID are here. isUncopied is set if they did not come.
func (s *Service) await(ctx context.Context, p catalog.Principal, act access.Action, sel Selection) (isUncopied bool, _ error) {
	studies, err := s.awaitedOf(ctx, p, s.finder.scopeOf(p, act), sel)
	if len(studies) == 0 {
		return false, err
	}
	if named := len(set(sel.SOPInstanceUIDs)); named > 0 {
		fetch := func(ctx context.Context) error { return s.fetch(ctx, studies) }
		err = s.watch(ctx, p, sel, fetch, func(arrived []*retrieve.Instance) bool {
			named -= len(arrived)
			return named > 0
		})
	} else {
		err = s.fetch(ctx, studies)
	}
	if errors.Is(err, errUncopied) {
		return true, nil
	}
	return false, err
}

// watch calls each with the instances of sel that are here, and then with those that arrive while
// fetch runs. It ends early, without an error, if each returns false.
func (s *Service) watch(ctx context.Context, p catalog.Principal, sel Selection, fetch func(context.Context) error, each func([]*retrieve.Instance) bool) error {
	seen := map[string]bool{}
	look := func() (more bool, err error) {
		var arrived []*retrieve.Instance
		err = s.finder.selected(ctx, p, sel, func(in *retrieve.Instance) bool {
			if !seen[in.SOPInstanceUID] {
				seen[in.SOPInstanceUID] = true
				arrived = append(arrived, in)
			}
			return true
		})
		return err == nil && (len(arrived) == 0 || each(arrived)), err
	}
	if len(sel.SOPInstanceUIDs) > 0 { // they may all be here, which needs no fetch
		if more, err := look(); !more {
			return err
		}
	}
	fetching, cancel := context.WithCancel(ctx)
	defer cancel()
	fetched := make(chan error, 1)
	go func() { fetched <- fetch(fetching) }() // ends with fetching
	for pause := arrivalPauseMin; ; pause = min(pause*3/2, arrivalPauseMax) {
		var failure error
		ended := false
		select {
		case failure = <-fetched:
			ended = true
		case <-time.After(pause):
		}
		if more, err := look(); !more {
			return err
		}
		if ended {
			return failure
		}
	}
}

// Awaits reports whether sel names a study that a migration has not copied yet, within the limits
// of p. A front end should then call Arrivals, which also reports any error.
func (s *Service) Awaits(ctx context.Context, p catalog.Principal, sel Selection) bool {
	// Instances waits for no more than named instances. Whose a study is shows only once it is here.
	if len(sel.SOPInstanceUIDs) > 0 || len(sel.StudyInstanceUIDs) == 0 {
		return false
	}
	studies, _ := s.awaitedOf(ctx, p, s.finder.scopeOf(p, access.Retrieve), sel) // Instances meets the error again
	return len(studies) > 0
}

// An Arrival is the instances that have come since the last Arrival.
type Arrival struct {
	Instances []*retrieve.Instance
	// Missing estimates how many are still to come. It is 0 if that is unknown.
	Missing int
}

// Arrivals is Instances for named studies, if the caller does not need the whole list first. It fetches
// those that are not copied yet, and yields their instances as they come. The first Arrival is
// empty. A second verdict follows the last one, because only then is it known what has come.
func (s *Service) Arrivals(ctx context.Context, p catalog.Principal, sel Selection) iter.Seq2[Arrival, error] {
	return func(yield func(Arrival, error) bool) {
		c, err := s.finder.guard.Begin(p, access.Retrieve)
		c.Study = only(sel.StudyInstanceUIDs)
		defer func() { c.End(ctx, err) }()
		if err == nil {
			err = sel.check()
		}
		if err == nil {
			err = s.arrivals(ctx, &c, sel, yield)
		}
		if err != nil {
			yield(Arrival{}, err)
		}
	}
}

func (s *Service) arrivals(ctx context.Context, c *access.Call, sel Selection, yield func(Arrival, error) bool) error {
	view := s.finder.scopeOf(c.Who, access.Retrieve)
	studies, err := s.awaitedOf(ctx, c.Who, view, sel)
	if err != nil {
		return err
	}
	owed, missing := map[string]int{}, 0
	if len(sel.SeriesInstanceUIDs)+len(sel.SOPInstanceUIDs) == 0 { // only whole studies have counts
		for _, a := range studies {
			owed[a.UID], missing = a.Instances, missing+a.Instances
		}
	}
	before := s.cfg.Ring.Standing()
	if !verdict.Hand(before, yield) || !yield(Arrival{Missing: missing}, nil) {
		return nil
	}
	var after verdict.Verdict // complete before the last look, so that it judges no more than is sent
	fetch := func(ctx context.Context) error {
		fetchErr := s.fetch(ctx, studies)
		var err error
		after, err = s.judge(ctx, s.finder.scopeOf(c.Who, access.Retrieve), sel.StudyInstanceUIDs, s.hear(ctx, sel.StudyInstanceUIDs))
		if after.Uncopied = errors.Is(fetchErr, errUncopied); after.Uncopied {
			return err
		}
		return cmp.Or(fetchErr, err)
	}
	more, isAnyGiven := true, false
	out := s.finder.handover(c, sel) // the stored attributes decide from here on
	var failure error
	err = s.watch(ctx, c.Who, sel, fetch, func(arrived []*retrieve.Instance) bool {
		var covered []*retrieve.Instance
		for _, in := range arrived {
			if sel.Filter != nil && !sel.Filter(in) {
				continue
			}
			var ok bool
			if ok, failure = out.give(ctx, in); failure != nil {
				return false
			}
			if !ok {
				continue
			}
			if owed[in.ShownIn()] > 0 {
				owed[in.ShownIn()]--
				missing--
			}
			covered, isAnyGiven = append(covered, in), true
		}
		more = yield(Arrival{covered, missing}, nil)
		return more
	})
	if failure != nil || err != nil || !more || !verdict.Hand(after, yield) || isAnyGiven {
		return cmp.Or(failure, err)
	}
	return refusalOf(after)
}
