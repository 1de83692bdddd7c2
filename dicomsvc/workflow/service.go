package workflow

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Config is what a Service needs.
type Config struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	Guard   *access.Guard
	Backlog *backlog.Queue
	Tasks   *notify.Runner
	// Call opens associations to other systems' worklists. nil: no worklist is followed.
	Call notify.Dialer
	// LocalTime returns the time zone of dates and times that name no offset from UTC. If it is nil
	// or returns nil, the zone is unknown.
	LocalTime func() *time.Location
	Now       func() time.Time
	Rand      io.Reader
	Log       *slog.Logger
}

// A Service keeps the ring's planned and performed work. It is safe for concurrent use.
type Service struct {
	cfg     Config
	steps   waitingSteps
	overlay atomic.Pointer[Overlay]
}

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Run removes old work, forwards performed steps and fetches the worklists that are followed. It
// returns when ctx has ended and these loops have stopped.
func (svc *Service) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { svc.workLoop(ctx) })
	loops.Go(func() { svc.forwardLoop(ctx) })
	loops.Go(func() { svc.worklistLoop(ctx) })
	loops.Wait()
}

// errUnchanged ends a change that turns out to be none.
var errUnchanged = errors.New("nothing to change")

// changeWork changes one record of planned work in turn with everybody else in the ring. change gets the record as it is,
// nil when there is none, and returns what it becomes, without Kind, Key, Base and Change; it may be called again when somebody
// else was first. Its errors are returned; errUnchanged ends the change in peace. ErrResources without a quorum.
func (svc *Service) changeWork(ctx context.Context, p catalog.Principal, kind catalog.WorkKind, key string, change func(known *catalog.WorkRecord) (catalog.PutWork, error)) error {
	ctx, cancel := context.WithTimeout(ctx, workPatience)
	defer cancel()
	if err := svc.cfg.Ring.AwaitCatchUp(ctx); err != nil {
		return fmt.Errorf("%w: the ring cannot decide anything now: %w", status.ErrResources, err)
	}
	for range workTriesMax {
		known, err := svc.work(ctx, kind, key)
		if err != nil {
			return err
		}
		c, err := change(known)
		if errors.Is(err, errUnchanged) {
			return nil
		}
		if err != nil {
			return err
		}
		c.Kind, c.Key = kind, key
		if known != nil {
			c.Base = known.Number
		}
		if _, err := io.ReadFull(svc.cfg.Rand, c.Change[:]); err != nil {
			return fmt.Errorf("name a change: %w", err)
		}
		results, index, err := svc.cfg.Catalog.Do(ctx, p, c)
		if errors.Is(err, catalog.ErrInvalid) {
			return fmt.Errorf("%w: %w", status.ErrLimit, err)
		}
		if err == nil {
			err = svc.cfg.Catalog.WaitApplied(ctx, index)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", status.ErrResources, err)
		}
		if err = results[0].Err(); !errors.Is(err, catalog.ErrRaced) {
			return err
		}
	}
	return fmt.Errorf("%w: others change it all the time", status.ErrResources)
}

// work returns a record as applied here, nil when there is none.
func (svc *Service) work(ctx context.Context, kind catalog.WorkKind, key string) (*catalog.WorkRecord, error) {
	record, err := svc.cfg.Catalog.Work(ctx, kind, key)
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("%w: %w", status.ErrResources, err)
	}
	return &record, nil
}

// NewUID returns a random UID for a step or workitem whose creator named none.
func (svc *Service) NewUID() (string, error) { return dicom.NewUID(svc.cfg.Rand) }
