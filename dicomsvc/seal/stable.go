package seal

import (
	"context"
	"time"

	"osteon/dicomsvc/internal/job"
	"osteon/raft/catalog"
)

// stableLoop tells the ring which studies have got nothing for a while, once for all nodes: the one that would seal the study does.
func (s *Sealer) stableLoop(ctx context.Context) {
	watch := stableWatch{}
	s.cfg.Ring.Run(ctx, job.Job{Name: "mark studies as stable", Owner: job.EachNode, Every: sealTick, Step: func(ctx context.Context) error {
		restless, err := s.cfg.Catalog.Restless(ctx)
		if err != nil {
			return err
		}
		byStudy := make(map[string]catalog.Restless, len(restless))
		for _, r := range restless {
			byStudy[r.Study] = r
		}
		s.restless.Store(&byStudy)
		var commands []catalog.Command
		for _, r := range watch.stable(restless, s.cfg.Now(), s.cfg.Policy.Quiet) {
			if s.sealsHere(r.Study) && len(commands) < stableAtOnce {
				commands = append(commands, catalog.StudyStable{Study: r.Study, Since: r.Since})
			}
		}
		if len(commands) == 0 {
			return nil
		}
		proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
		// One to which more came meanwhile is refused, and seen again later.
		_, _, err = s.cfg.Catalog.Do(proposing, s.cfg.Ring.AsNode(), commands...)
		return err
	}})
}

// stableNow returns the command that marks a study as stable, if that is due. It saves an entry of
// the log by travelling with the beginning of the study's seal.
func (s *Sealer) stableNow(study string) []catalog.Command {
	if byStudy := s.restless.Load(); byStudy != nil {
		if r, ok := (*byStudy)[study]; ok && s.cfg.Now().Sub(r.At) >= s.cfg.Policy.Quiet {
			return []catalog.Command{catalog.StudyStable{Study: study, Since: r.Since}}
		}
	}
	return nil
}

// stableWatch is since when, by this node's clock, each restless study has got nothing.
type stableWatch map[string]restlessSeen

type restlessSeen struct {
	since uint64
	at    time.Time
}

// stable returns the studies that have been quiet for long enough, by this node's clock or by ring time, and forgets those that
// are not listed any more.
func (w stableWatch) stable(restless []catalog.Restless, now time.Time, quiet time.Duration) (stable []catalog.Restless) {
	listed := make(map[string]bool, len(restless))
	for _, r := range restless {
		listed[r.Study] = true
		seen, known := w[r.Study]
		if !known || seen.since != r.Since {
			seen = restlessSeen{r.Since, now}
			w[r.Study] = seen
		}
		if max(now.Sub(seen.at), now.Sub(r.At)) >= quiet {
			stable = append(stable, r)
		}
	}
	for study := range w {
		if !listed[study] {
			delete(w, study)
		}
	}
	return stable
}
