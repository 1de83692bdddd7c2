package catalog

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// This file holds the steps of a Rewind that keep erasures done.

// ErasedIDs returns when an erasure since the earlier catalog took the last study of a patient, or the
// zero time. person is set if the request named the patient.
type ErasedIDs func(PatientKey) (at time.Time, person bool)

// Erased reports whether a study was erased since the earlier catalog. Call it after Keep.
func (w *Rewind) Erased(study string) bool {
	return len(w.erased) > 0 && w.erased[w.Earlier.UIDHash(study)]
}

func (w *Rewind) isErasedID(p PatientKey) bool {
	at, _ := w.erasedID(p)
	return !at.IsZero()
}

// keepRequests takes the erasures that have begun, and the requests that have lost their support.
func (w *Rewind) keepRequests(ctx context.Context) error {
	return w.diff(ctx, keyOf(tableRequest), func(key, _, _ []byte) error {
		known, err1 := w.s.request([16]byte(key[2:]))
		r, err2 := w.n.request([16]byte(key[2:]))
		if err := firstError(err1, err2); r == nil || err != nil {
			return err
		}
		old := cmp.Or(known, &RequestRecord{})
		switch {
		case r.Kind == EraseStudies && (r.State == RequestDone || len(r.Erased)+r.Instances > 0):
			for _, hash := range r.Erased[min(len(old.Erased), len(r.Erased)):] {
				w.erased[hash] = true
			}
			r.Epoch = 0 // the earlier catalog was readable, and is on a disk again
			w.erasures, w.erasedAt[r.Ended.UnixNano()] = append(w.erasures, r), true
			if old.Ended.IsZero() {
				w.ongoing[r.ID] = cmp.Or(r.Ended, w.s.now)
			}
			w.counts.Erasures++
			w.counts.Unfinished += int(bit(r.open()))
		case r.State != RequestWithdrawn && len(r.Approvals) >= len(old.Approvals):
			w.counts.Requests += int(bit(known == nil || len(r.Approvals) > len(old.Approvals)))
			return nil
		}
		w.s.keepRequest(r)
		return w.mirror(ctx, keyID(tableBound, r.ID))
	})
}

// keepErasureNotes leaves the services the erasures that they had not finished. A note omits a patient who
// has studies, because those may not have been adopted when the services read it.
func (w *Rewind) keepErasureNotes(ctx context.Context) error {
	bodies, err := w.Newest.erasedToCarry(ctx)
	if err != nil {
		return err
	}
	return w.Records(ctx, WorkErased, func(_, last WorkRecord) error {
		if last.Number == 0 {
			return nil
		}
		if body, ok := bodies[last.Key]; ok {
			last.Body = body
		}
		return w.Take(last)
	})
}

// eachCorrection visits the corrections of the newest catalog that have changed. old may be nil.
func (w *Rewind) eachCorrection(ctx context.Context, visit func(old, last *CorrectionRecord) error) error {
	return w.diff(ctx, keyOf(tableCorrection), func(key, _, _ []byte) error {
		old, err1 := w.s.rulings().record([16]byte(key[2:]))
		last, err2 := w.n.rulings().record([16]byte(key[2:]))
		if err := firstError(err1, err2); last == nil || err != nil {
			return err
		}
		return visit(old, last)
	})
}

// separateErased repeats the decisions that settled what an erased patient had. Otherwise the erasure
// would take another person's data, or that person's study would get the erased name back.
func (w *Rewind) separateErased(ctx context.Context) error {
	var kept []*CorrectionRecord
	var undone []Command
	err := w.eachCorrection(ctx, func(old, last *CorrectionRecord) error {
		switch {
		case old != nil && last.Undone():
			at, _ := w.erasedID(old.To)
			toErased, err := w.isErasedStudy(old.ToUID)
			if old.Kind == MergePatient && w.isErasedID(old.To) != w.isErasedID(old.Patient) ||
				old.Kind == MoveStudy && !last.UndoneAt.After(at) || old.Kind == MoveSeries && toErased {
				undone = append(undone, UndoCorrection{ID: old.ID, Why: last.UndoneWhy})
			}
			return err
		case old != nil || last.Undone():
		case last.Kind == MergePatient:
			if _, person := w.erasedID(last.Patient); person {
				kept = append(kept, last)
			}
		case last.Kind == MoveStudy && !w.Erased(last.Study):
			_, patient, err := w.patientOf(last.Study)
			if _, person := w.erasedID(patient); person {
				kept = append(kept, last)
			}
			return err
		}
		return nil
	})
	err = firstError(err, w.Do(undone...))
	slices.SortFunc(kept, func(a, b *CorrectionRecord) int { return cmp.Compare(a.Number, b.Number) })
	for i := 0; i < len(kept) && err == nil; i++ {
		r := kept[i]
		w.s.keepCorrection(r)
		listed := w.s.list(r.target(), func(ids [][16]byte) [][16]byte { return append(ids, r.ID) })
		err = firstError(listed, w.s.indexMerge(r), w.s.awaitStudies(r), w.s.follow(r))
	}
	return err
}

// erase removes all that a study stores or shows, and asks no safeguard.
func (w *Rewind) erase(uid string) error {
	s := w.s
	parts := []Removal{{Study: uid}}
	shown, err := s.keysWith(keyText(tableShown, uid))
	for _, key := range shown { // these were deleted before the erasure
		series, _ := keyStringAt([]byte(key), 1)
		stored, _ := keyStringAt([]byte(key), 2)
		parts = append(parts, Removal{Study: stored, Series: series})
		err = firstError(err, w.checkGone(parts[len(parts)-1]))
		w.erased[w.Earlier.UIDHash(series)] = true
	}
	if err == nil {
		err = w.eraseDoubles(parts)
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		var members []member
		if members, err = s.members(&parts[i]); err == nil {
			err = s.removeMembers(parts[i].Study, members)
		}
	}
	w.erased[w.Earlier.UIDHash(uid)] = true
	return firstError(err, s.dropGone(), s.eraseInCopies(uid), s.change(ChangeDeleted, uid, ""))
}

// eraseDoubles removes the hidden halves of the moved images among parts. It spares those that the
// newest catalog has, such as the original of a move that was undone since.
func (w *Rewind) eraseDoubles(parts []Removal) error {
	all, err := w.s.withDoubles(parts)
	if err != nil {
		return err
	}
	for _, double := range all[len(parts):] {
		members, err := w.s.members(&double)
		if err != nil {
			return err
		}
		var gone []member
		for _, m := range members {
			own, err1 := w.s.ownUID(m.in.Version)
			hidden, err2 := w.s.causes(double.Study, cmp.Or(own, m.in.SOPInstanceUID))
			kept, err3 := w.n.version(m.in.Version)
			if err := firstError(err1, err2, err3); err != nil {
				return err
			}
			if hidden.isDouble() && (kept == nil || kept.limbo) {
				gone, w.erased[w.Earlier.UIDHash(m.in.SOPInstanceUID)] = append(gone, m), true
			}
		}
		if err := w.s.removeMembers(double.Study, gone); err != nil {
			return err
		}
	}
	return nil
}

// keepTombstones takes the tombstones of erasures. It also keeps readmissions, because the images that
// they let in would be lost under a tombstone.
func (w *Rewind) keepTombstones(ctx context.Context) error {
	strays := map[[32]byte]bool{}
	err := w.diff(ctx, keyOf(tableTombstone), func(key, old, last []byte) error {
		if hash := [32]byte(key[2:]); last != nil {
			d := &decoder{b: last}
			d.version(rowVersion)
			level, why, at := Level(d.byte()), d.string(maxStringBytes), d.time()
			if err := rowError("tombstone", d); err != nil {
				return err
			}
			if level == LevelImage && why == erasedWhy && w.erasedStraysAt(at) {
				strays[hash] = true
			} else if !w.erased[hash] {
				w.counts.Deletions++
				return nil
			}
			w.erasedAt[at.UnixNano()] = true
		}
		n, err := w.s.count(metaTombstones)
		w.s.setCount(metaTombstones, n+uint64(bit(last != nil))-uint64(bit(old != nil)))
		w.s.set(key, last)
		return err
	})
	if len(strays) == 0 || err != nil {
		return err
	}
	return w.diff(ctx, keyOf(tableDeleted), func(key, _, _ []byte) error {
		v, err := w.s.version(VersionID(key[2:]))
		if v == nil || err != nil || v.limbo || !strays[w.Earlier.UIDHash(v.in.SOPInstanceUID)] {
			return err
		}
		r := Removal{Study: v.in.StudyInstanceUID, Instances: []string{v.in.SOPInstanceUID}}
		members, err := w.s.members(&r)
		return firstError(err, w.s.removeMembers(r.Study, members), w.s.change(ChangeDeleted, r.Study, ""))
	})
}

// erasedStraysAt reports whether an erasure may have deleted stray instances at a time. The reason on a
// tombstone proves nothing, because whoever deletes can choose it.
func (w *Rewind) erasedStraysAt(at time.Time) bool {
	return slices.ContainsFunc(w.erasures, func(r *RequestRecord) bool {
		return slices.Contains(r.Exceptions, leftInPacks) && !at.Before(r.At) && (r.open() || !at.After(r.Ended))
	})
}

// keepDeleted makes the catalog refuse the erased versions that journals still have. Of a version that
// came and went since, only the time of its deletion is known. It may thus have been that of a
// person who was erased later.
func (w *Rewind) keepDeleted(ctx context.Context) error {
	err1 := w.diff(ctx, keyOf(tableChange), func(key, _, last []byte) error {
		if last == nil {
			return nil
		}
		c, err := decodeChangeRow(key, last)
		if c.Kind == ChangeDeleted && w.Erased(c.StudyInstanceUID) {
			w.erasedAt[c.At.UnixNano()] = true
		}
		return err
	})
	err2 := w.diff(ctx, keyOf(tableLimbo), w.leaveLimbo)
	return firstError(err1, err2, w.diff(ctx, keyOf(tableDeleted), func(key, old, last []byte) error {
		if last == nil {
			return nil
		}
		at, err := decodeDeleted(last)
		if err != nil || old == nil && at.Sub(w.s.now) <= TimeAheadMax && !w.erasedAt[at.UnixNano()] && !slices.ContainsFunc(w.erasures, func(r *RequestRecord) bool { return r.OfPerson && !at.After(r.Ended) }) {
			return err
		}
		live, err := w.s.version(VersionID(key[2:]))
		if live == nil {
			w.s.set(key, last)
		}
		return err
	}))
}

// leaveLimbo takes a version out of limbo if it was erased or readmitted since.
func (w *Rewind) leaveLimbo(key, old, last []byte) error {
	if last != nil {
		return nil
	}
	row, err := decodeVersionRow(old)
	if err != nil {
		return err
	}
	in := &row.in
	if w.Erased(in.StudyInstanceUID) {
		return w.s.removeLimbos([]string{string(key)})
	}
	covered, err := w.s.entombed([]string{in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID})
	if !covered && err == nil {
		_, err = w.s.removeLimbo(string(key))
	}
	return err
}

// keepBlanks empties the corrections that an erasure has emptied. The others go back.
func (w *Rewind) keepBlanks(ctx context.Context) error {
	return w.eachCorrection(ctx, func(old, last *CorrectionRecord) error {
		if old == nil || last.Why != erasedWhy {
			if last.Undone() != (old == nil || old.Undone()) {
				w.counts.Corrections++
			}
			return firstError(w.announceCorrection(last), w.screenDeleted(last))
		}
		if last.Undone() && old.target() != nil {
			if err := w.Do(UndoCorrection{ID: old.ID}); err != nil {
				return err
			}
		} else {
			last.UndoneBy, last.UndoneAt = old.UndoneBy, old.UndoneAt
		}
		if last.To != old.To {
			w.s.delete(append(keyMergedInto(old.To), old.ID[:]...))
		}
		w.s.keepCorrection(last)
		if w.mayBeSince(last.UndoneAt) {
			return w.screenDeleted(last)
		}
		return nil
	})
}
