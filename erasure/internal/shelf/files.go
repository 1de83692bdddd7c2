package shelf

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A file has the bytes of one run and nothing else. Its name is the whole index:
//
//	<pack>-<encode>-<from>-<to>-<Unix time of writing>.v1
//
// The IDs are in hexadecimal, and the numbers in decimal. A file gets its name after its fsync.
const (
	suffix   = ".v1"
	partName = "part" // the file that is being written
)

func nameOf(key Key, from, to, filed int64) string {
	return fmt.Sprintf("%x-%x-%d-%d-%d%s", key.Pack[:], key.Encode[:], from, to, filed, suffix)
}

func parseName(name string) (key Key, r *Run, ok bool) {
	fields := strings.Split(strings.TrimSuffix(name, suffix), "-")
	if len(fields) != 5 {
		return key, nil, false
	}
	ids, _ := hex.DecodeString(fields[0] + fields[1]) // the comparison below finds every fault
	copy(key.Encode[:], ids[copy(key.Pack[:], ids):])
	r = new(Run)
	for i, number := range []*int64{&r.From, &r.To, &r.filed} {
		*number, _ = strconv.ParseInt(fields[2+i], 10, 52)
	}
	r.ready, r.used, r.isWanted = r.To, r.filed, true
	return key, r, name == nameOf(key, r.From, r.To, r.filed) && r.From < r.To && r.filed > 0
}

func (s *Shelf) path(r *Run) string {
	return s.cfg.FS.PathJoin(s.cfg.Dir, nameOf(r.pack.key, r.From, r.To, r.filed))
}

// Open returns a Shelf with the files that its directory has. It removes any other file there. If the
// directory cannot be listed, the shelf begins empty.
func Open(cfg Config) *Shelf {
	s := &Shelf{cfg: cfg, packs: map[Key]*pack{}, turn: make(chan struct{}, 1)}
	names, err := cfg.FS.List(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Log.Warn("read cache cannot be listed; it begins empty", "err", err)
	}
	var runs []*Run
	for _, name := range names {
		key, r, ok := parseName(name)
		if !ok {
			s.unlink(cfg.FS.PathJoin(cfg.Dir, name))
			continue
		}
		s.insert(key, r)
		runs, s.bytes = append(runs, r), s.bytes+r.To-r.From
	}
	slices.SortFunc(runs, func(a, b *Run) int { return cmp.Compare(a.filed, b.filed) })
	for _, r := range runs {
		r.place = s.filed.PushFront(r)
	}
	return s
}

func (s *Shelf) unlink(name string) {
	if err := s.cfg.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.cfg.Log.Warn("file of the read cache not removed", "err", err)
	}
}

// file begins to make a file of a whole run. The caller holds mu.
func (s *Shelf) file(r *Run) {
	if s.isClosed {
		return
	}
	s.unlist(r)
	r.isWriting = true
	bytes := r.bytes
	s.writing.Go(func() { // ends with its turn
		s.turn <- struct{}{}
		defer func() { <-s.turn }()
		filed := max(1, s.cfg.Now().Unix())
		name := s.cfg.FS.PathJoin(s.cfg.Dir, nameOf(r.pack.key, r.From, r.To, filed))
		if !s.write(r, name, bytes) {
			filed = 0
		}
		if !s.settle(r, filed) && filed != 0 {
			s.unlink(name)
		}
	})
}

// write reports whether it has made the file.
func (s *Shelf) write(r *Run, name string, bytes []byte) bool {
	s.mu.Lock()
	from, to := r.pack.gap(r.From, r.To, Filed)
	isNeedless := r.isGone || from == to
	s.mu.Unlock()
	if isNeedless {
		return false
	}
	room := s.cfg.Allowed() - int64(len(bytes))
	if room < 0 {
		return false
	}
	s.Trim(room, time.Time{})
	part := s.cfg.FS.PathJoin(s.cfg.Dir, partName)
	err := s.cfg.FS.MkdirAll(s.cfg.Dir, 0o700)
	if err == nil {
		err = writeFile(s.cfg.FS, part, bytes)
	}
	if err == nil {
		err = s.cfg.FS.Rename(part, name)
	}
	if err != nil {
		s.unlink(part)
		s.cfg.Log.Warn("range not added to the read cache", "pack", r.pack.key.Pack, "err", err)
	}
	return err == nil
}

func writeFile(on vfs.FS, name string, bytes []byte) error {
	f, err := on.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(bytes, 0); err == nil { // Write may change its argument
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// settle ends the writing of a run. filed is 0 if there is no file. It returns false if the run is gone.
func (s *Shelf) settle(r *Run, filed int64) (isThere bool) {
	s.removeAll(func() (covered []*Run) {
		r.pack.change()
		if r.isWriting, isThere = false, !r.isGone; !isThere {
			return nil
		}
		if filed == 0 {
			s.loosen(r)
			return nil
		}
		r.filed, r.used, r.bytes, r.place = filed, filed, nil, s.filed.PushFront(r)
		s.memory, r.held = s.memory-r.held, 0
		s.count(r, 1)
		for _, o := range r.pack.runs {
			if o != r && o.ready == o.To && r.From <= o.From && o.To <= r.To {
				covered = append(covered, o)
			}
		}
		return covered
	})
	return isThere
}

// Sync waits until the runs of a pack are whole, and those that are to be kept are files or have found no room.
// The files then outlast a power cut.
func (s *Shelf) Sync(ctx context.Context, key Key) error {
	for {
		s.mu.Lock()
		p := s.packs[key]
		if p == nil || !slices.ContainsFunc(p.runs, func(r *Run) bool { return r.isWriting || r.ready < r.To }) {
			s.mu.Unlock()
			break
		}
		if p.changed == nil {
			p.changed = make(chan struct{})
		}
		changed := p.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for _, name := range []string{s.cfg.Dir, s.cfg.FS.PathDir(s.cfg.Dir)} {
		dir, err := s.cfg.FS.OpenDir(name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil {
			err = errors.Join(dir.Sync(), dir.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Trim removes the files that were used least recently, until the rest takes at most so many bytes
// and none was last used before since.
func (s *Shelf) Trim(bytes int64, since time.Time) {
	s.removeAll(func() (old []*Run) {
		excess := min(s.bytes-bytes, s.flood-bytes/FloodPart)
		for e := s.filed.Back(); e != nil && excess > 0; e = e.Prev() {
			if r := e.Value.(*Run); r.isFlood {
				old, excess = append(old, r), excess-(r.To-r.From)
			}
		}
		return old
	})
	s.removeAll(func() (old []*Run) {
		left := s.bytes
		for e := s.filed.Back(); e != nil; e = e.Prev() {
			r := e.Value.(*Run)
			if left <= bytes && r.used >= since.Unix() && s.filed.Len()-len(old) < filesMax {
				break
			}
			old, left = append(old, r), left-(r.To-r.From)
		}
		return old
	})
}
