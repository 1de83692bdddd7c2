package curate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const (
	backfillJob = "backfill study attributes"
	// backfillTick is how often a node looks whether the backfill is its job.
	backfillTick = 2 * time.Second
	// backfillStudies is the number of studies whose progress one log entry records.
	backfillStudies = 64
	// backfillRetry is the pause before studies with unreadable headers are tried again.
	backfillRetry = 15 * time.Minute
	// backfillPatience bounds one proposal, an election included.
	backfillPatience = 5 * time.Second
	// The backfill works for backfillBurst and then rests for backfillRest.
	backfillBurst = 50 * time.Millisecond
	backfillRest  = 200 * time.Millisecond
)

// backfill gives the studies that were stored before edition 5 the attributes that their first object
// lacked. From those stored before edition 8 it takes the values of objects that they no longer show.
// The ring's leader reads the headers, once. The catalog records the progress, so another leader or a
// restarted one continues from there.
type backfill struct {
	service *Service
	finder  *query.Finder
}

// backfillPass is one run of the backfill.
type backfillPass struct {
	service *Service
	finder  *query.Finder
	rested  time.Time
}

// run ends when no study is left, or with ctx.
func (b backfill) run(ctx context.Context) {
	s := b.service
	jobs := s.cfg.Ring.Jobs()
	defer jobs.Forget(backfillJob)
	var notBefore time.Time
	for range s.cfg.Ring.SettledTicks(ctx, backfillTick) {
		isLast := s.catalog.Reached(catalog.EditionRedescribe) // that edition begins the last walk
		review, err := s.catalog.Review(ctx, "", 1)
		switch isIdle := err == nil && !review.Walking && len(review.Next) == 0; {
		case isIdle && review.Begun && isLast:
			return
		case isIdle, !s.cfg.Ring.Leads():
			jobs.Forget(backfillJob)
			continue
		case s.cfg.Now().Before(notBefore):
			continue
		}
		pass := backfillPass{service: s, finder: b.finder, rested: s.cfg.Now()}
		unread, err := pass.all(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			jobs.Report(ctx, backfillJob, err)
		case unread > 0:
			notBefore = s.cfg.Now().Add(backfillRetry)
			jobs.Report(ctx, backfillJob, fmt.Errorf("the headers of %d studies cannot be read", unread))
		default:
			s.cfg.Log.Info("backfill of study attributes finished")
		}
	}
}

// all walks the remaining studies, and then tries those again that could not be read. It returns how
// many of these are left.
func (p *backfillPass) all(ctx context.Context) (unread int, err error) {
	s := p.service
	for retried := ""; ; {
		if !s.cfg.Ring.Leads() {
			return unread, errors.New("this node no longer leads the ring")
		}
		review, err := s.catalog.Review(ctx, retried, backfillStudies)
		if err != nil || !review.Walking && len(review.Next) == 0 {
			return unread, err
		}
		var progress []catalog.Command
		for _, study := range review.Next {
			err := p.study(ctx, study, review.IsComplete)
			if ctx.Err() != nil {
				return unread, ctx.Err()
			}
			if !review.Walking {
				retried = study
			}
			if !review.Walking && err != nil {
				if unread++; unread == 1 {
					s.cfg.Log.Warn("headers of a study not read for the backfill", "err", err)
				}
			}
			progress = append(progress, catalog.StudyReviewed{Study: study, Retry: err != nil})
		}
		if review.Walking && len(review.Next) < backfillStudies {
			progress = append(progress, catalog.StudyReviewed{})
		}
		if err := p.propose(ctx, progress...); err != nil {
			return unread, err
		}
		if review.Walking { // the walk can take days, so progress ends an earlier failure
			s.cfg.Ring.Jobs().Report(ctx, backfillJob, nil)
		}
	}
}

// study offers the headers of a study's instances to the catalog. It goes on past an unreadable
// instance and returns the first error.
func (p *backfillPass) study(ctx context.Context, uid string, isComplete bool) (failed error) {
	s := p.service
	p.throttle(ctx)
	study, err := s.catalog.Study(ctx, uid)
	if status.IsNotFound(err) || err == nil && study.Versions == 1 && study.Instances == 1 && study.First.Equal(study.Last) {
		return nil // it is gone, or its first object is its only one
	}
	if err != nil {
		return err
	}
	if s.catalog.Reached(catalog.EditionRedescribe) {
		if failed = (describer{service: s}).try(ctx, uid); isComplete {
			return failed
		}
	}
	var previous string
	headers := readingOf(s, uid)
	_, err = p.finder.EachOfStudy(ctx, s.cfg.Ring.AsSystem(), query.Selection{Original: true}, uid, func(in *retrieve.Instance) bool {
		if err := p.instance(ctx, headers, in, &previous); failed == nil {
			failed = err
		}
		p.throttle(ctx)
		return ctx.Err() == nil
	})
	return errors.Join(err, failed)
}

// instance proposes what an instance adds. previous holds the attributes of the instance before it.
func (p *backfillPass) instance(ctx context.Context, headers *reading, in *retrieve.Instance, previous *string) error {
	if stored := in.Located().Instance; stored.IsAnnotation() {
		return nil
	}
	s := p.service
	c, err := headers.values(ctx, in.Located())
	if err != nil {
		return err
	}
	attributes := string(c.PatientAttributes) + string(c.StudyAttributes) + string(c.SeriesAttributes)
	if attributes == *previous {
		return nil
	}
	*previous = attributes
	if adds, err := s.catalog.Completes(ctx, c); !adds || err != nil {
		return err
	}
	return p.propose(ctx, c)
}

// propose returns once the commands are applied at this node.
func (p *backfillPass) propose(ctx context.Context, commands ...catalog.Command) error {
	s := p.service
	ctx, cancel := context.WithTimeout(ctx, backfillPatience)
	defer cancel()
	results, index, err := s.catalog.Do(ctx, s.cfg.Ring.AsSystem(), commands...)
	for _, r := range results {
		err = errors.Join(err, r.Err())
	}
	if err != nil {
		return err
	}
	return s.catalog.WaitApplied(ctx, index)
}

// throttle leaves most of the time to the node's other work.
func (p *backfillPass) throttle(ctx context.Context) {
	if p.service.cfg.Now().Sub(p.rested) < backfillBurst {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(backfillRest):
	}
	p.rested = p.service.cfg.Now()
}
