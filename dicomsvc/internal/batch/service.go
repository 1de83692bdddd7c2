// Package batch sends, shares, downloads, holds or labels many studies as one job.
//
// [Service.Start] fixes the studies and notes the patient of each. One node then sends, holds or
// labels them, and another takes over if it dies. Links and ZIPs are never stored, so those batches
// wait until their owner calls [Service.Links] or [Service.WriteZIP].
//
// Each study goes through the service that handles a single one, with the owner's present rights. A
// study that has become another patient's fails, and a failure never stops the other studies.
package batch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/browse"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// Config is what New needs. All fields are required.
type Config struct {
	Archive  *dicomsvc.Archive
	Catalog  *catalog.Catalog
	Lister   *browse.Lister
	Dispatch *dispatch.Queue
	Links    *share.Service
	Exports  *export.Service
	Projects *project.Service
	Now      func() time.Time
	Rand     io.Reader
}

// A Service starts, runs and shows batches. It is safe for concurrent use.
type Service struct {
	cfg   Config
	guard *access.Guard
	ring  *cluster.View
	sends *queue.Queue // reads and cancels the entries of items
	// settled has the record number of each batch in which no send waits. Only followParts uses it.
	settled map[string]uint64
}

// New returns a Service that does no background work until Run is called.
func New(cfg Config) *Service {
	view := cfg.Archive.Ring()
	sends := &queue.Queue{Catalog: cfg.Catalog, Ring: view, Now: cfg.Now}
	return &Service{cfg: cfg, guard: cfg.Archive.Guard(), ring: view, sends: sends}
}

const ownerRemoved = "its owner was removed"

var (
	errNoBatch      = fmt.Errorf("%w: you have no batch with that ID; a batch is kept for 30 days", status.ErrNotFound)
	errCancelled    = fmt.Errorf("%w: the batch was cancelled; start another one", status.ErrConflict)
	errNoStudy      = fmt.Errorf("%w: the archive shows no such study to the batch's owner; search for it again", status.ErrNotFound)
	errNoRight      = fmt.Errorf("%w: the batch's owner may no longer do this with the study", status.ErrDenied)
	errOtherPatient = fmt.Errorf("%w: the study's patient has changed since it was chosen; check it, and choose it again", status.ErrConflict)
)

func invalid(format string, args ...any) error { return project.Invalid(fmt.Errorf(format, args...)) }

// passes reports whether an error concerns the ring and not the study, which then keeps waiting.
func passes(ctx context.Context, err error) bool {
	for _, kind := range []error{ring.ErrNoQuorum, ring.ErrUnknownOutcome, status.ErrResources, context.DeadlineExceeded} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return err != nil && ctx.Err() != nil
}

// check returns an error unless p may still apply the batch to an item. It audits a refusal.
func (s *Service) check(ctx context.Context, p catalog.Principal, h *head, it *item) error {
	act := actions[h.Action]
	err := s.refusal(ctx, p, act, it)
	if err == nil && p.Door != access.DoorBatch { // emergency access does not count
		err = s.refusal(ctx, h.delegate(), act, it)
	}
	if err != nil {
		s.guard.Note(ctx, access.Record{Who: p, Action: act, Operation: "run a batch", Object: "batch " + h.id, Study: it.Study}, err)
	}
	return err
}

func (s *Service) refusal(ctx context.Context, p catalog.Principal, act access.Action, it *item) error {
	if !s.guard.Permits(p, act) || act == access.Hold && !s.guard.PermitsAll(p, act) {
		return errNoRight
	}
	if _, err := s.study(ctx, p, act, it.Study); err != nil || it.Holder == nil {
		return cmp.Or(err, errNoStudy)
	}
	if holds, err := s.cfg.Catalog.StillHolds(ctx, it.Study, *it.Holder); !holds {
		return cmp.Or(err, errOtherPatient)
	}
	return nil
}

// study returns errNoStudy for a study that is missing, hidden, or beyond the limits of p.
func (s *Service) study(ctx context.Context, p catalog.Principal, act access.Action, uid string) (*catalog.Study, error) {
	if covered, err := s.cfg.Archive.Queries().Reach(p, act).Covers(ctx, uid); !covered || err != nil {
		return nil, cmp.Or(err, errNoStudy)
	}
	study, err := s.cfg.Catalog.Study(ctx, uid)
	if status.IsNotFound(err) || err == nil && study.Instances == 0 && act != access.Hold {
		return nil, errNoStudy
	}
	return study, err
}

// goesOn returns errCancelled if a batch was cancelled or has lost its owner since h was read.
func (s *Service) goesOn(ctx context.Context, h *head) error {
	now, err := heads.Get(ctx, s.cfg.Catalog.Reader, h.id)
	if err != nil {
		return err
	}
	if lost, err := s.ring.Records().Source(ctx).Lost(h.owner); lost || now.Cancelled != "" || err != nil {
		return cmp.Or(err, errCancelled)
	}
	return nil
}

// itemsIn returns the first items of a batch that have a state.
func (s *Service) itemsIn(ctx context.Context, h *head, state string, most int) ([]*item, error) {
	index := itemIndex(h.id, state)
	return items.First(ctx, s.cfg.Catalog.Reader, index, index, most)
}

// save stores items, except those that were erased or changed since they were read.
func (s *Service) save(ctx context.Context, list ...*item) error {
	changes := make([]record.Change, len(list))
	for i, it := range list {
		changes[i] = items.Put(it)
	}
	return s.ring.Records().Apply(ctx, changes...)
}

// end gives an item its final state.
func (it *item) end(heldBack int, err error) {
	switch {
	case err != nil:
		it.State, it.Problem = failed, fmt.Sprintf("%.500s", status.Message(err))
	case heldBack > 0:
		it.State = partial
		it.Problem = fmt.Sprintf("objects held back because they may identify a patient: %d", heldBack)
	default:
		it.State, it.Problem = done, ""
	}
}
