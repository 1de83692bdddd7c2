package catalog

import (
	"context"
	"maps"
	"slices"
	"time"
)

// This file dates a study by the change feed. list_update.go keeps the index of those dates.

// visibleChanges are the kinds of changes that alter what a study shows.
var visibleChanges = []ChangeKind{ChangeStored, ChangeRejected, ChangeDeleted, ChangeCorrected}

// lastInFeed returns the time of a study's last change of some kinds, or zero if the feed has none.
func (v *view) lastInFeed(study string, kinds ...ChangeKind) (time.Time, error) {
	var last uint64
	for _, kind := range kinds {
		prefix := appendKeyString(append(keyOf(tableChanged), byte(kind)), study)
		err := v.walk(prefix, after(prefix), func(_, row []byte) (bool, error) {
			d := &decoder{b: row}
			last = max(last, d.uint())
			return true, rowError("number", d)
		})
		if err != nil {
			return time.Time{}, err
		}
	}
	if last == 0 {
		return time.Time{}, nil
	}
	row, err := v.get(keyChange(last))
	if row == nil || err != nil {
		return time.Time{}, err
	}
	c, err := decodeChangeRow(keyChange(last), row)
	return c.At, err
}

// HasChange reports whether the feed still has a change of one kind for a study.
func HasChange(ctx context.Context, r *Reader, study string, kind ChangeKind) (has bool, err error) {
	err = r.read(ctx, func(v *view) error {
		at, err := v.lastInFeed(study, kind)
		has = !at.IsZero()
		return err
	})
	return has, err
}

// UpdatedAt returns the time of a study's last change; see StudyUpdate. It is zero if there is no
// such study.
func UpdatedAt(ctx context.Context, r *Reader, uid string) (at time.Time, err error) {
	err = r.read(ctx, func(v *view) error {
		study, err := v.studyRow(uid)
		if study != nil {
			at, err = v.updatedAt(study)
		}
		return err
	})
	return at, err
}

// EmptiedSince returns the sorted UIDs of the studies that show nothing any more, and last changed
// at since or later. It may return earlier ones too.
func EmptiedSince(ctx context.Context, r *Reader, since time.Time) (uids []string, err error) {
	var candidates map[string]struct{}
	var isIndexed bool
	err = r.read(ctx, func(v *view) (err error) {
		if candidates, isIndexed, err = v.uncounted(unindexedMax); !isIndexed {
			candidates = map[string]struct{}{}
			return err
		}
		start := slices.Concat(keyCount(listEmptied), StudyUpdate{At: since}.key()[2:])
		return v.walk(start, keyCount(listEmptied+1), func(key, _ []byte) (bool, error) {
			candidates[string(key[min(len(start), len(key)):])] = struct{}{}
			return true, nil
		})
	})
	if err != nil {
		return nil, err
	}
	if !isIndexed {
		for uid, err := range StudiesWithRejections(ctx, r, "") {
			if err != nil {
				return nil, err
			}
			candidates[uid] = struct{}{}
		}
	}
	err = r.read(ctx, func(v *view) error {
		for _, uid := range slices.Sorted(maps.Keys(candidates)) {
			if study, err := v.studyRow(uid); err != nil {
				return err
			} else if study != nil && study.instances == 0 {
				uids = append(uids, uid)
			}
		}
		return nil
	})
	return uids, err
}

// retimeDecided dates the studies that the feed calls rejected, deleted or corrected. A program that
// did not date studies by the feed may have indexed them. It starts at the key from, or at the
// beginning if that is nil, and returns the key at which to go on.
func (r *countRun) retimeDecided(from []byte) (next []byte, err error) {
	if from == nil {
		from = append(keyOf(tableChanged), byte(ChangeRejected))
	}
	next = append(keyOf(tableChanged), byte(ChangeCorrected+1))
	if slices.Equal(from, next) {
		return next, nil
	}
	err = r.v.walk(from, next, func(key, _ []byte) (bool, error) {
		if r.isSpent() {
			next = slices.Clone(key)
			return false, nil
		}
		uid, _, _ := cutKeyString(key[len(keyOf(tableChanged))+1:])
		r.counted[uid] = true
		study, err := r.v.studyRow(uid)
		if err == nil {
			err = r.retime(uid, study)
		}
		return true, err
	})
	return next, err
}

// announceDecided puts a decision about one version, or its undoing, into the feed. ServeVersion
// announces the version that it serves by itself.
func (s *state) announceDecided(r *CorrectionRecord) error {
	if able, err := s.reached(8); !able || err != nil || r.Kind == ServeVersion && (!r.Undone() || r.before != VersionID{}) {
		return err
	}
	if r.Kind == KeepVersion && r.QC != QCPatient { // only that answer changes whose an instance is
		return nil
	}
	v, err := s.version(r.Version)
	if v == nil || v.limbo || err != nil {
		return err
	}
	home, err := s.rulings().home(seriesName{v.in.StudyInstanceUID, v.in.SeriesInstanceUID})
	if err != nil {
		return s.fault(err)
	}
	return s.change(ChangeCorrected, home, "")
}
