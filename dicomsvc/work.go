package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// errUnchanged ends a change that turns out to be none.
var errUnchanged = errors.New("nothing to change")

// changeWork changes one record of planned work in turn with everybody else in the ring. change gets the record as it is,
// nil when there is none, and returns what it becomes, without Kind, Key, Base and Change; it may be called again when somebody
// else was first. Its errors are returned; errUnchanged ends the change in peace. ErrResources without a quorum.
func (a *Archive) changeWork(ctx context.Context, p Principal, kind catalog.WorkKind, key string, change func(known *catalog.WorkRecord) (catalog.PutWork, error)) error {
	ctx, cancel := context.WithTimeout(ctx, workPatience)
	defer cancel()
	if err := a.abreast(ctx); err != nil {
		return fmt.Errorf("%w: the ring cannot decide anything now: %w", ErrResources, err)
	}
	for range workTriesMax {
		known, err := a.work(ctx, kind, key)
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
		if _, err := io.ReadFull(a.cfg.Rand, c.Change[:]); err != nil {
			return fmt.Errorf("name a change: %w", err)
		}
		results, index, err := a.catalog.Do(ctx, p, c)
		if errors.Is(err, catalog.ErrInvalid) {
			return fmt.Errorf("%w: %w", ErrLimit, err)
		}
		if err == nil {
			err = a.catalog.WaitApplied(ctx, index)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrResources, err)
		}
		if err = results[0].Err(); !errors.Is(err, catalog.ErrRaced) {
			return err
		}
	}
	return fmt.Errorf("%w: others change it all the time", ErrResources)
}

// work returns a record as applied here, nil when there is none.
func (a *Archive) work(ctx context.Context, kind catalog.WorkKind, key string) (*catalog.WorkRecord, error) {
	record, err := a.catalog.Work(ctx, kind, key)
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrResources, err)
	}
	return &record, nil
}

// NewUID returns a random UID for a step or workitem whose creator named none.
func (a *Archive) NewUID() (string, error) { return dicom.NewUID(a.cfg.Rand) }
