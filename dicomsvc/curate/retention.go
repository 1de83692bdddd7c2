package curate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// RetentionRule says how long studies are kept at least.
type RetentionRule = catalog.RetentionRule

// Expired is a study whose retention is over.
type Expired struct {
	Study string    `json:"study"`
	Rule  string    `json:"rule"`  // that kept it for longest
	Until time.Time `json:"until"` // a date
	Held  bool      `json:"held"`  // it stays all the same
}

// Expired yields the studies whose retention is over at a time and that are shown. It changes nothing. Studies without a date never expire.
func (s *Service) Expired(ctx context.Context, at time.Time) iter.Seq2[Expired, error] {
	return s.ExpiredBy(ctx, s.retentionRules(), at)
}

// ExpiredBy is Expired by other rules than the ring's.
func (s *Service) ExpiredBy(ctx context.Context, rules []RetentionRule, at time.Time) iter.Seq2[Expired, error] {
	return (&retentionRound{service: s, most: math.MaxInt}).expired(ctx, rules, at)
}

const dicomDate = "20060102"

func (s *Service) retentionRules() []RetentionRule {
	if s.cfg.Retention == nil {
		return nil
	}
	return s.cfg.Retention()
}

// taken returns the later of the date that a study gives itself and the day on which the ring last got something new of it.
func (s *Service) taken(ctx context.Context, study string, date time.Time) (time.Time, error) {
	record, err := s.catalog.Study(ctx, study)
	if status.IsNotFound(err) { // deleted meanwhile
		return date, nil
	}
	if err != nil {
		return date, err
	}
	for _, got := range []time.Time{record.First, record.Last} {
		if day := got.UTC().Truncate(24 * time.Hour); day.After(date) {
			date = day
		}
	}
	return date, nil
}

// retentionLoop enforces the retention rules at the ring's leader.
func (w *Worker) retentionLoop(ctx context.Context) {
	s := w.cfg.Service
	round := &retentionRound{service: s, most: retentionJudgedMax}
	step := func(ctx context.Context) error {
		if len(s.retentionRules()) == 0 { // what earlier ones hid is restored
			if any, err := anyHidden(ctx, s.catalog.Reader); !any || err != nil {
				return err
			}
		}
		hidden, deleted, err := round.enforce(ctx)
		if hidden+deleted > 0 {
			s.cfg.Log.Info("retention rules enforced", "hidden", hidden, "deleted", deleted)
		}
		return err
	}
	owner := func(r job.Ring) bool { return r.Leads() && !s.cfg.Ring.Restoring() }
	s.cfg.Ring.Run(ctx, job.Job{Name: "enforce retention rules", Owner: owner, Every: retentionTick, Step: step})
}

const (
	hiddenByRule   = "rule"
	hiddenByPerson = "person"
)

// hiddenBy returns by whom a study was hidden because its retention is over; "" when it was not, or restored since.
func (s *Service) hiddenBy(study string) (string, error) {
	by, err := setting.Hidden.Key(study).Get(s.catalog)
	if status.IsNotFound(err) {
		return "", nil
	}
	return by, err
}

// markHidden notes by whom a study is hidden; "": by nobody any more.
func markHidden(study, by string) catalog.Command {
	return setting.Hidden.Key(study).Put(by)
}

// endOfTime is later than every decision.
var endOfTime = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// keptHold is the ID of the hold on a study that came back after its retention was over.
var keptHold = [16]byte([]byte("retention-undone"))

// keep returns the commands by which the rules leave a study alone from now on, until somebody releases it.
func (s *Service) keep(p catalog.Principal, study, why string) ([]catalog.Command, error) {
	body, err := json.Marshal(Hold{Reason: why, By: p.Name})
	return []catalog.Command{catalog.Hold{Target: study, ID: keptHold, Body: body}, markHidden(study, "")}, err
}

// keepRestored returns what belongs to the restoration of a study: the rules would hide it again within the hour.
func (s *Service) keepRestored(ctx context.Context, p catalog.Principal, study string) ([]catalog.Command, error) {
	by, err := s.hiddenBy(study)
	if err != nil {
		return nil, err
	}
	due := by == hiddenByRule
	if !due {
		if due, _, err = newRetentionJudge(s, s.retentionRules()).due(ctx, study, s.cfg.Now()); err != nil {
			return nil, err
		}
	}
	switch {
	case due:
		return s.keep(p, study, "restored after its retention was over")
	case by != "":
		return []catalog.Command{markHidden(study, "")}, nil
	}
	return nil, nil
}

// Expire enforces the retention rules once. It hides expired studies. It deletes studies that were
// hidden at least retentionGrace ago and are still expired under today's rules. If today's rules
// keep such a study, Expire restores it, unless a person hid it. A hidden study that is restored or
// sent again gets a hold.
//
// Expire skips held studies and handles at most retentionAtOnce studies per step. It does nothing
// while the ring's time is in doubt or the ring is frozen. If a person must act before a study can
// be deleted, Expire handles the other studies and returns an error.
func (s *Service) Expire(ctx context.Context) (hidden, deleted int, err error) {
	return (&retentionRound{service: s, most: math.MaxInt}).enforce(ctx)
}

// enforce is Expire for one tick.
func (r *retentionRound) enforce(ctx context.Context) (hidden, deleted int, err error) {
	s := r.service
	now, err := s.cfg.Ring.Time(ctx)
	if err != nil {
		return 0, 0, err
	}
	if err := s.cfg.Ring.Wait(ctx); err != nil { // with rules, holds and studies as they are
		return 0, 0, err
	}
	if guard, err := s.catalog.Safeguard(ctx); err != nil || !guard.Frozen.IsZero() {
		return 0, 0, err
	}
	var due []string
	for e, err := range r.due(ctx, s.retentionRules(), now) {
		if err != nil {
			return 0, 0, err
		}
		if e.Held {
			continue
		}
		if due = append(due, e.Study); len(due) == retentionAtOnce {
			break
		}
	}
	var errs []error
	for _, study := range due {
		hid, err := s.hide(ctx, study)
		errs = append(errs, err)
		if hid {
			hidden++
		}
	}
	deleted, err = s.deleteExpired(ctx, now)
	return hidden, deleted, errors.Join(append(errs, err)...)
}

// hide hides a study whose retention is over, or keeps it from now on when it was hidden before and sent again.
func (s *Service) hide(ctx context.Context, study string) (hid bool, err error) {
	by, err := s.hiddenBy(study)
	if err != nil {
		return false, err
	}
	if by == "" {
		err = s.Reject(ctx, s.cfg.Ring.AsSystem(), Removal{Study: study}, catalog.RejectedAsExpired.Rule().Code)
		return err == nil, err
	}
	commands, err := s.keep(s.cfg.Ring.AsSystem(), study, "sent again after its retention was over")
	if err != nil {
		return false, err
	}
	only, err := s.catalog.ExpiredBefore(ctx, endOfTime, study, 1)
	if err != nil {
		return false, err
	}
	if by == hiddenByRule && slices.Equal(only, []string{study}) { // also what was not sent again, unless some is hidden for another reason
		commands = append(commands, catalog.Restore{Removal: Removal{Study: study}})
	}
	return false, s.decideRemoval(ctx, s.cfg.Ring.AsSystem(), access.Hold, study, commands...)
}

// deleteExpired deletes what was hidden for long enough and is still due, and restores what is not and was hidden by a rule.
func (s *Service) deleteExpired(ctx context.Context, now time.Time) (deleted int, err error) {
	var errs []error
	restored, next, isBlocked := 0, "", false
	judge := newRetentionJudge(s, nil)
	for deleted+restored < retentionAtOnce && ctx.Err() == nil {
		old, err := s.catalog.ExpiredBefore(ctx, now.Add(-retentionGrace), next, retentionAtOnce-deleted-restored)
		if err != nil || len(old) == 0 {
			errs = append(errs, err)
			break
		}
		next = old[len(old)-1] + "\x00" // what sorts behind it
		for _, study := range old {
			if rules := s.retentionRules(); !slices.Equal(rules, judge.rules) { // a new rule counts at once
				judge = newRetentionJudge(s, rules)
			}
			due, held, err := judge.due(ctx, study, now)
			by := ""
			if err == nil && !due {
				by, err = s.hiddenBy(study)
			}
			switch {
			case err != nil:
			case due && !held:
				if err = s.Delete(ctx, s.cfg.Ring.AsSystem(), Removal{Study: study}, "its retention is over", false); err == nil {
					deleted++
				} else if errors.Is(err, catalog.ErrRaced) && !isBlocked { // one is reported at a time
					isBlocked = true
					errs = append(errs, fmt.Errorf("an expired study is not deleted; osteon audit list names it: %w", err))
				}
			case by == hiddenByRule:
				if err = s.decideRemoval(ctx, s.cfg.Ring.AsSystem(), access.Restore, study, catalog.Restore{Removal: Removal{Study: study}}, markHidden(study, "")); err == nil {
					restored++
				}
			}
			if errors.Is(err, catalog.ErrLimited) {
				return deleted, errors.Join(append(errs, err)...)
			}
			if !errors.Is(err, status.ErrConflict) { // held, shown in part, or blocked
				errs = append(errs, err)
			}
		}
	}
	if restored > 0 {
		s.cfg.Log.Info("studies restored that the retention rules hid and now keep", "studies", restored)
	}
	return deleted, errors.Join(errs...)
}
