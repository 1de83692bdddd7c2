package journal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/cockroachdb/errors/oserror"
)

// Renew moves what is needed out of the segments whose keys a KEK epoch older than before wraps, and removes those. Hot copies in them are given
// up. It returns how many segments are left: because something in them is damaged, or just in use. Other work goes on beside it; pace, if not
// nil, is called with the size of each object before it is copied.
func (j *Journal) Renew(ctx context.Context, before uint32, pace func(bytes int64)) (left int, err error) {
	if err := j.beginNew(before); err != nil {
		return 0, err
	}
	for _, info := range slices.Collect(j.Keys) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		if !j.isOld(info.Key, before) {
			continue
		}
		if info.Released {
			j.Drop(info.Key)
			continue
		}
		if pace != nil {
			pace(info.Size)
		}
		if err := j.copyAgain(ctx, info.Key); err != nil {
			return 0, fmt.Errorf("renew the journal: %w", err)
		}
	}
	err = j.evict(func() []*segment {
		return slices.DeleteFunc(j.oldLocked(before), func(s *segment) bool { return s.writing || s.live+s.released+s.pins > 0 })
	})
	if err == nil {
		err = syncDir(j.cfg.FS, j.cfg.Dir) // or a power cut brings back segments whose keys are gone
	}
	if err != nil {
		return 0, err
	}
	return j.countOld(before)
}

// countOld counts the segments of older epochs, also those that are on the disk only: their removal failed, or is under way.
func (j *Journal) countOld(before uint32) (old int, err error) {
	numbers, err := j.listSegments()
	if err != nil {
		return 0, err
	}
	j.mu.Lock()
	old = len(j.oldLocked(before))
	numbers = slices.DeleteFunc(numbers, func(n uint64) bool { return j.segments[n] != nil || n >= j.active().number })
	j.mu.Unlock()
	for _, n := range numbers {
		epoch, err := j.epochOnDisk(n)
		if err != nil {
			return 0, err
		}
		if epoch > 0 && epoch < before {
			old++
			if err := j.cfg.FS.Remove(j.segmentPath(n)); err != nil && !oserror.IsNotExist(err) {
				return 0, fmt.Errorf("remove segment %d, whose key is to be destroyed: %w", n, err)
			}
		}
	}
	return old, nil
}

// epochOnDisk returns the epoch of a segment's key by its file, 0 when nothing tells it.
func (j *Journal) epochOnDisk(number uint64) (uint32, error) {
	f, err := j.cfg.FS.Open(j.segmentPath(number))
	if oserror.IsNotExist(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	head := make([]byte, headBytes)
	_, err = f.ReadAt(head, 0)
	if err = errors.Join(err, f.Close()); errors.Is(err, io.EOF) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	s, err := j.decodeSegmentHead(head, number)
	if errors.Is(err, errHead) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return s.epoch, nil
}

// beginNew has a segment of a newer epoch take what comes.
func (j *Journal) beginNew(before uint32) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for {
		if err := j.unusableLocked(); err != nil {
			return err
		}
		t := j.active()
		if t.epoch >= before {
			return nil
		}
		if err := j.rotateLocked(t); err != nil { // the spare may be old too
			return err
		}
	}
}

// oldLocked returns the segments of epochs older than before, the oldest first.
func (j *Journal) oldLocked(before uint32) (old []*segment) {
	for _, n := range slices.Sorted(maps.Keys(j.segments)) {
		if s := j.segments[n]; s.epoch < before {
			old = append(old, s)
		}
	}
	return old
}

// isOld reports whether a part of the object is in a segment of an older epoch.
func (j *Journal) isOld(key Key, before uint32) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, ok := j.index.entries.get(key)
	for n := uint64(e.first); ok && n <= uint64(e.segment); n++ {
		if s := j.segments[n]; s != nil && s.epoch < before {
			return true
		}
	}
	return false
}

// copyAgain commits an object a second time. What became of it meanwhile stands.
func (j *Journal) copyAgain(ctx context.Context, key Key) error {
	o, err := j.OpenObject(key)
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrCorrupt) {
		return nil
	}
	if err != nil {
		return err
	}
	defer o.Close()
	note, err := j.Note(key)
	if err == nil {
		w := j.Begin()
		defer w.Abort()
		w.renews = &o.entry
		if _, err = o.WriteTo(w); err == nil {
			err = w.Commit(ctx, key, note)
		}
	}
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrCorrupt) {
		return nil
	}
	return err
}

// standsLocked reports whether a commit still says what the journal should have: one that copies an object does so while the object is needed
// and nothing else has taken its place.
func (j *Journal) standsLocked(c *commit) bool {
	e, ok := j.index.entries.get(c.key)
	return c.renews == nil || ok && e.state == stateLive && e.sameRecord(*c.renews)
}
