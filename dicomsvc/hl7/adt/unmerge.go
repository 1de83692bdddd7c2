package adt

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	feed "osteon/dicomsvc/internal/job"
	"osteon/raft/catalog"
)

// A message that names a merged ID updates the survivor. This file takes that back after an unmerge.

// unwind drops the values of r that came through a merge which has ended, and returns them.
func (r *record) unwind(ctx context.Context, c *catalog.Reader) (dropped []value, err error) {
	for keyword, v := range r.Values {
		for now := &v; now != nil && now.Via != nil; now = now.Was {
			named, err1 := c.Survivor(ctx, *now.Via)
			own, err2 := c.Survivor(ctx, r.patient())
			if err = errors.Join(err, err1, err2); named == own || err != nil {
				break
			}
			dropped = append(dropped, *now)
			if delete(r.Values, keyword); now.Was != nil {
				r.Values[keyword] = *now.Was
			}
		}
	}
	return dropped, err
}

// retract undoes the corrections of the values that unwind drops, and returns the record without them.
func (s *Service) retract(ctx context.Context, r *record) (*record, error) {
	dropped, err := r.unwind(ctx, s.cfg.Catalog.Reader)
	if len(dropped) == 0 || err != nil {
		return r, err
	}
	if !s.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return nil, feed.ErrNoQuorum
	}
	inForce, err := s.cfg.Catalog.PatientCorrections(ctx, r.patient())
	for _, c := range inForce {
		made := func(v value) bool { return bytes.Equal(v.Correction, c.ID[:]) }
		if err != nil || !slices.ContainsFunc(dropped, made) {
			continue
		}
		err = s.cfg.Curate.UndoAhead(ctx, s.cfg.Ring.AsSystem(), c, "its message named an ID that is no longer merged into this patient")
	}
	if err != nil {
		return nil, err
	}
	for keyword, v := range r.Values {
		if slices.ContainsFunc(dropped, func(gone value) bool { return bytes.Equal(gone.Correction, v.Correction) }) {
			v.Correction = nil // it shared the correction, and must be enforced again
			r.Values[keyword] = v
		}
	}
	return r, s.cfg.Ring.Records().Commit(ctx, s.cfg.Ring.AsNode(), table.Put(r))
}

// afterUndo gives a survivor their own name back before the curator gets the answer.
func (s *Service) afterUndo(ctx context.Context, survivor catalog.PatientKey) {
	_ = s.restate(ctx, survivor) // Run or FollowUndos repeats it, and reports the cause
	if s.cfg.Undone != nil {
		s.cfg.Undone(survivor)
	}
}

// FollowUndos completes the undos that any node took, and then calls follow with each patient. One
// node of the ring must call it regularly.
func (s *Service) FollowUndos(ctx context.Context, follow func(context.Context, catalog.PatientKey) error) error {
	return curate.FollowUndos(ctx, s.cfg.Curate, s.cfg.Now(), func(patient catalog.PatientKey) error {
		return errors.Join(s.restate(ctx, patient), follow(ctx, patient))
	})
}

// restate enforces the values that ADT still states of a patient after an undo.
func (s *Service) restate(ctx context.Context, patient catalog.PatientKey) error {
	r, err1 := table.Load(ctx, s.cfg.Catalog.Reader, keyOf(patient))
	studies, err2 := s.cfg.Catalog.PatientStudies(ctx, patient)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	return s.enforceLate(ctx, r, studies)
}

// named returns the ID by which a PID names a surviving patient.
func (j *job) named(ctx context.Context, key catalog.PatientKey, p Patient) (catalog.PatientKey, error) {
	for i := 0; i < len(p.IDs) && !slices.Contains(p.IDs, key); i++ {
		if survivor, err := j.cfg.Catalog.Survivor(ctx, p.IDs[i]); survivor == key || err != nil {
			return p.IDs[i], err
		}
	}
	return key, nil
}
