package batch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/status"
	"osteon/erasure/flow"
)

// Run works on the running batches while this node owns that job, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	s.ring.Run(flow.InBackground(ctx), job.Job{Name: "run batches", Owner: job.OneNode("batches"), Every: stepEvery, Step: s.step},
		job.Job{Name: "follow the partial sends of batches", Owner: job.OneNode("batches"), Every: restEvery, Step: s.followParts})
}

// followParts updates the items whose sends wait for the rest of a study. That can take days, so
// they do not keep their batch running.
func (s *Service) followParts(ctx context.Context) error {
	settled := map[string]uint64{}
	for h, err := range heads.Scan(ctx, s.cfg.Catalog.Reader, indexHeads, indexHeads) {
		var open []*item
		if err == nil && h.Action == Send && s.settled[h.id] != h.base {
			open, err = s.openItems(ctx, h, partial)
		}
		if len(open) > 0 && err == nil && !s.ring.Restoring() {
			_, err = s.followSends(ctx, h, open)
		}
		if err != nil {
			return fmt.Errorf("follow a batch: %s", status.Kind(err)) // err may name a study
		} else if len(open) == 0 && !h.Running {
			settled[h.id] = h.base
		}
	}
	s.settled = settled
	return nil
}

// step gives the batches their turns. One that fails holds up no other.
func (s *Service) step(ctx context.Context) (first error) {
	for round, busy := 0, true; round < roundsMax && busy && !s.ring.Restoring(); round++ {
		busy = false
		for h, err := range heads.Scan(ctx, s.cfg.Catalog.Reader, indexRunning, indexRunning) {
			if !s.ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
				return job.ErrNoQuorum
			}
			advanced := false
			if err == nil {
				advanced, err = s.turn(ctx, h)
			}
			if busy = busy || advanced; err != nil && !errors.Is(err, errCancelled) {
				first = cmp.Or(first, fmt.Errorf("advance a batch: %s", status.Kind(err))) // err may name a study
			}
		}
	}
	return first
}

// turn handles the next studies of a batch, or ends the batch.
func (s *Service) turn(ctx context.Context, h *head) (advanced bool, err error) {
	if h.Cancelled == "" && h.FormerRing != s.formerRing() {
		h.cancel("the ring was restored from a backup, which does not know how far the batch came")
		return false, s.ring.Records().Apply(ctx, heads.Put(h))
	}
	open, err := s.openItems(ctx, h, active)
	if err != nil {
		return false, err
	}
	sending, err := s.followSends(ctx, h, open)
	if err != nil {
		return false, err
	}
	if h.Cancelled != "" {
		return false, s.windUp(ctx, h)
	}
	next, err := s.itemsIn(ctx, h, waiting, turnMax)
	if err != nil {
		return false, err
	}
	if len(next)+sending == 0 {
		return false, s.rest(ctx, h)
	}
	n := 0
	for ; n < len(next) && n+sending < turnMax; n++ {
		if err = s.handle(ctx, h, next[n]); err != nil {
			break
		}
	}
	return n > 0, cmp.Or(s.save(ctx, next[:n]...), err)
}

// rest takes a batch off the worker's list. It loses the race against a retry.
func (s *Service) rest(ctx context.Context, h *head) error {
	h.Running = false
	return s.ring.Records().Apply(ctx, heads.Put(h))
}

// handle applies a batch to one study. After an error, the study still waits. A node may die before
// it has saved the item, so each action must be safe to repeat.
func (s *Service) handle(ctx context.Context, h *head, it *item) error {
	if err := s.goesOn(ctx, h); err != nil {
		return err
	}
	ctx = access.WithRequest(ctx, &access.Request{Operation: "run a batch", Object: "batch " + h.id})
	p := h.delegate()
	err := s.check(ctx, p, h, it)
	switch {
	case err != nil:
	case h.Action == Label:
		err = s.cfg.Lister.Labels().Change(ctx, p, it.Study, h.Add, h.Remove)
	case h.Action == Hold:
		err = s.hold(ctx, h, it)
	default:
		var e dispatch.Entry
		e, err = s.cfg.Dispatch.AddGranted(ctx, p, dispatch.Item{Study: it.Study, To: h.To, Profile: h.Profile, Content: h.Content},
			dispatch.Grant{Holder: *it.Holder, Mandate: h.Mandate})
		if e.ID != "" {
			it.State, it.Entry = active, e.ID
			return nil
		}
	}
	if passes(ctx, err) {
		return err
	}
	it.end(0, err)
	return nil
}

func (s *Service) hold(ctx context.Context, h *head, it *item) error {
	curation := s.cfg.Archive.Curation()
	holds, err := curation.Holds(ctx, it.Study)
	same := func(known curate.Hold) bool { return known.By == h.By && known.Reason == h.Reason }
	if err == nil && !slices.ContainsFunc(holds, same) {
		_, err = curation.Hold(ctx, h.delegate(), it.Study, h.Reason)
	}
	return err
}

// followSends copies the results of sends into their items, and counts the other sends.
func (s *Service) followSends(ctx context.Context, h *head, list []*item) (sending int, err error) {
	if h.Action != Send {
		return 0, nil
	}
	var ended []*item
	for _, it := range list {
		switch e, err := s.sends.Get(ctx, it.Entry); {
		case err != nil:
			return 0, err
		case e.AwaitsRest() && it.Problem != e.Error:
			it.State, it.Problem = partial, e.Error
		case e.Waits(), e.State == queue.Cancelled && h.Cancelled != "":
			continue
		case e.State == queue.Sent:
			it.end(e.HeldBack, nil)
		case e.State == queue.Failed:
			it.end(0, errors.New(e.Error))
		default:
			it.end(0, fmt.Errorf("its send was cancelled: %s", cmp.Or(e.Error, "see the outgoing queue")))
		}
		ended = append(ended, it)
	}
	return len(list) - len(ended), s.save(ctx, ended...)
}

// openItems returns the items in one state, without those that are partial for good.
func (s *Service) openItems(ctx context.Context, h *head, state string) ([]*item, error) {
	list, err := s.itemsIn(ctx, h, state, studiesMax)
	return slices.DeleteFunc(list, func(it *item) bool { return it.State == partial && !queue.IsRest(it.Problem) }), err
}

// windUp ends the open items of a cancelled batch, and their sends.
func (s *Service) windUp(ctx context.Context, h *head) error {
	for _, state := range []string{active, waiting, partial} {
		list, err := s.openItems(ctx, h, state)
		var entries []string
		for _, it := range list {
			if it.State = cancelled; it.Entry == "" {
				continue
			}
			e, failed := s.sends.Get(ctx, it.Entry)
			if err = cmp.Or(err, failed); e.Owner == h.Owner && e.Mandate == h.Mandate { // otherwise a namesake has asked since
				entries = append(entries, it.Entry)
			}
		}
		if len(entries) > 0 && err == nil {
			_, err = s.sends.Cancel(ctx, entries)
		}
		if err == nil {
			err = s.save(ctx, list...)
		}
		if err != nil {
			return err
		}
	}
	return s.rest(ctx, h)
}
