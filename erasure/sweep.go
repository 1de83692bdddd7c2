package erasure

import (
	"osteon/erasure/shard"
)

// sweeps keeps those who remove what a crash left unfinished away from the shards that are written meanwhile. Safe for concurrent use.
type sweeps struct {
	turn    chan struct{} // holds a token while the others are used or a file is removed: a mutex would keep a virtual clock from going on
	running int
	begun   map[shard.Name]bool // since no sweep ran
}

func newSweeps() *sweeps { return &sweeps{turn: make(chan struct{}, 1)} }

func (w *sweeps) alone(do func()) {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	do()
}

// spare is called before the file of a shard is begun.
func (w *sweeps) spare(name shard.Name) {
	w.alone(func() {
		if w.running > 0 {
			w.begun[name] = true
		}
	})
}

// count notes that a sweep begins, 1, or has ended, -1.
func (w *sweeps) count(by int) {
	w.alone(func() {
		if w.running == 0 || w.running+by == 0 {
			w.begun = map[shard.Name]bool{}
		}
		w.running += by
	})
}

// sweep begins to remove the unfinished shards of a disk, on which none is being written now. Nobody waits for that: a spinning disk takes minutes to
// list the directories of a large archive.
func (s *Store) sweep(d *disk) {
	if !s.enter() {
		return
	}
	s.sweeps.count(1)
	go func() { // ends with the last directory or the store; Close waits for it
		defer s.running.Done()
		defer s.sweeps.count(-1)
		if swept, err := s.removeUnfinished(d); err != nil && s.ctx.Err() == nil {
			s.cfg.Log.Warn("unfinished shards not removed", "disk", d.id, "err", err)
		} else if swept > 0 {
			s.cfg.Log.Info("unfinished shards removed", "disk", d.id, "files", swept)
		}
	}()
}

func (s *Store) removeUnfinished(d *disk) (swept int, err error) {
	for name, err := range shard.Unfinished(s.ctx, d.fs, d.shards) {
		s.sweeps.alone(func() {
			if err == nil && !s.sweeps.begun[name] {
				err = d.change(func() error { return shard.RemoveUnfinished(d.fs, d.shards, name) }) // gives up on a disk that hangs
				swept++
			}
		})
		if err != nil {
			return swept, err
		}
	}
	return swept, nil
}
