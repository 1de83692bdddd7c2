package batch

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

func (s *Service) owns(ctx context.Context, p catalog.Principal, h *head) bool {
	return p.Kind == h.ByKind && p.Name == h.By && s.ring.Records().Source(ctx).Is(p, h.owner)
}

// manages reports whether p may see and cancel a batch: its owner and admins may.
func (s *Service) manages(ctx context.Context, p catalog.Principal, h *head) bool {
	return s.guard.PermitsAll(p, access.Admin) || s.owns(ctx, p, h)
}

// find returns a batch that p manages. Without a quorum, the last known state must do.
func (s *Service) find(ctx context.Context, p catalog.Principal, id string) (*head, error) {
	if err := s.guard.Authorize(ctx, p, access.Query); err != nil {
		return nil, err
	}
	s.ring.TryCatchUp(ctx, cluster.CatchUpTimeout)
	h, err := heads.Get(ctx, s.cfg.Catalog.Reader, fmt.Sprintf("%.17s", id)) // too short for an item's key
	if status.IsNotFound(err) || err == nil && !s.manages(ctx, p, h) {
		return nil, errNoBatch
	}
	return h, err
}

// findOwn returns a batch with which p may go on. Unless action is empty, the batch must have it.
func (s *Service) findOwn(ctx context.Context, p catalog.Principal, id, action string) (*head, error) {
	h, err := s.find(ctx, p, id)
	switch {
	case err != nil:
		return nil, err
	case !s.owns(ctx, p, h):
		return nil, fmt.Errorf("%w: only the owner of a batch can go on with it", status.ErrDenied)
	case cmp.Or(action, h.Action) != h.Action:
		return nil, invalid("the action of this batch is %s, not %s", h.Action, action)
	case h.Cancelled != "":
		return nil, errCancelled
	}
	if err := s.guard.Authorize(ctx, p, actions[h.Action]); err != nil {
		return nil, err
	}
	return h, s.ring.PrepareDecision(ctx, p, "")
}

// Cancel stops a batch, and undoes nothing. Errors: ErrDenied, ErrNotFound, and those of the ring.
func (s *Service) Cancel(ctx context.Context, p catalog.Principal, id string) (Progress, error) {
	h, err := s.find(ctx, p, id)
	if err != nil {
		return Progress{}, err
	}
	return s.change(ctx, p, h, "cancel a batch", func(h *head) {
		h.cancel(cmp.Or(h.Cancelled, "cancelled by "+cmp.Or(p.Name, "a user")))
	})
}

// Retry lets the failed studies of a batch wait again, and the partial ones of a download. Each must
// still have the patient that it had at the start. Errors: those of Cancel, and ErrConflict for a cancelled batch.
func (s *Service) Retry(ctx context.Context, p catalog.Principal, id string) (Progress, error) {
	h, err := s.findOwn(ctx, p, id, "")
	if err != nil {
		return Progress{}, err
	}
	list, err := s.itemsIn(ctx, h, failed, studiesMax)
	if err != nil {
		return Progress{}, err
	}
	if h.Action == Download {
		parts, err := s.itemsIn(ctx, h, partial, studiesMax)
		if err != nil {
			return Progress{}, err
		}
		list = append(list, parts...)
	}
	list = slices.DeleteFunc(list, func(it *item) bool { return it.Holder == nil })
	for _, it := range list {
		it.State, it.Problem, it.Entry = waiting, "", ""
	}
	// The first change covers a crash. The second covers a worker that has found no item in between.
	resume := func(h *head) { h.Running = h.Cancelled != "" || !h.isCollected() }
	if _, err = s.update(ctx, p, h.id, resume); err == nil {
		err = s.save(ctx, list...)
	}
	if err != nil {
		return Progress{}, err
	}
	return s.change(context.WithoutCancel(ctx), p, h, "retry a batch", resume)
}

// change is update with an audit record.
func (s *Service) change(ctx context.Context, p catalog.Principal, h *head, operation string, edit func(*head)) (Progress, error) {
	now, err := s.update(ctx, p, h.id, edit)
	s.guard.Note(ctx, access.Record{Who: p, Action: actions[h.Action], Operation: operation, Object: "batch " + h.id}, err)
	if err != nil {
		return Progress{}, err
	}
	return s.progress(ctx, p, now)
}

func (s *Service) update(ctx context.Context, p catalog.Principal, id string, edit func(*head)) (h *head, err error) {
	err = record.Retry(func() (err error) {
		if h, err = heads.Get(ctx, s.cfg.Catalog.Reader, id); err != nil {
			return err
		}
		edit(h)
		return s.ring.Records().Commit(ctx, p, heads.Put(h))
	})
	return h, err
}
