package replica

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/audit"
)

// sealPrefix starts the name under which the store keeps the seal of a log.
const sealPrefix = "seal/"

// A piece is a run of entries, with the seal of the tree that ends with them.
type piece struct {
	run  audit.Run
	seal seal
}

func (p piece) encode() ([]byte, error) {
	sealed, err := json.Marshal(p.seal)
	if err != nil {
		return nil, err
	}
	run, err := p.run.MarshalBinary()
	if err != nil {
		return nil, err
	}
	return append(append(binary.LittleEndian.AppendUint32(nil, uint32(len(sealed))), sealed...), run...), nil
}

// decodePiece checks that the seal describes the run. It does not check the seal itself.
func decodePiece(b []byte) (p piece, err error) {
	if len(b) < 4 || uint64(binary.LittleEndian.Uint32(b)) > uint64(len(b)-4) {
		return p, errors.New("decode audit entries: the piece is truncated")
	}
	end := 4 + int(binary.LittleEndian.Uint32(b))
	if err := errors.Join(json.Unmarshal(b[4:end], &p.seal), p.run.UnmarshalBinary(b[end:])); err != nil {
		return p, fmt.Errorf("decode audit entries: %w", err)
	}
	if p.seal.tree != (tree{p.run.From + int64(len(p.run.Entries)), p.run.Root}) {
		return p, fmt.Errorf("%w: it covers other entries", errForged)
	}
	return p, nil
}

// A gate is a mutex that may be held during I/O. It is a channel, because a goroutine that waits for
// a sync.Mutex stops the virtual clock of the simulation.
type gate chan struct{}

func (g gate) Lock()   { g <- struct{}{} }
func (g gate) Unlock() { <-g }

// A shelf is a store with the seals of its logs. Only sealed entries leave it.
//
// Entries are written before their seal. After a crash a replica may therefore be longer than its
// seal, and the rest is fetched again. A replica that is shorter than its seal was cut.
type shelf struct {
	store *audit.Store

	writing gate // held over I/O, so that a seal never replaces a later one

	mu    sync.Mutex
	seals map[string]seal
	forks map[string]fork
}

func newShelf(store *audit.Store) *shelf {
	return &shelf{store: store, writing: make(gate, 1), seals: map[string]seal{}, forks: map[string]fork{}}
}

// load reads the seals. A damaged seal counts as missing, so that new records still spread.
func (s *shelf) load() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	kept, err := s.store.Kept(sealPrefix)
	if err != nil && !errors.Is(err, audit.ErrDamaged) {
		return fmt.Errorf("read the audit checkpoints: %w", err)
	}
	seals := make(map[string]seal, len(kept))
	for name, value := range kept {
		var one seal
		if json.Unmarshal(value, &one) == nil {
			seals[strings.TrimPrefix(name, sealPrefix)] = one
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seals = seals
	return nil
}

func (s *shelf) seal(log string) seal {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seals[log]
}

func (s *shelf) all() map[string]seal {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.seals)
}

// keep stores a seal. The caller holds s.writing.
func (s *shelf) keep(log string, one seal) error {
	value, err := json.Marshal(one)
	if err != nil {
		return err
	}
	if err := s.store.Keep(sealPrefix+log, value); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seals[log] = one
	return nil
}

// drop removes a log and its seal.
func (s *shelf) drop(ctx context.Context, log string) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.store.Keep(sealPrefix+log, nil); err != nil {
		return err
	}
	s.mu.Lock()
	delete(s.seals, log)
	s.mu.Unlock()
	return s.store.Drop(ctx, log)
}

// size returns how many entries of a log are both stored and sealed.
func (s *shelf) size(log string) int64 {
	head, _ := s.store.Head(log)
	return min(head.Size, s.seal(log).Size)
}

// An offer names a log of which a node has sealed entries that have not expired.
type offer struct {
	Log string `json:"log"`
	tree
}

func (s *shelf) offers() (all []offer) {
	for _, head := range s.store.Heads() {
		if one := s.seal(head.Log); one.Size > head.First {
			all = append(all, offer{head.Log, one.tree})
		}
	}
	return all
}

// differs reports whether the stored entries of a log contradict a tree.
func (s *shelf) differs(log string, t tree) bool {
	root, err := s.store.Root(log, t.Size)
	return t.Size > 0 && err == nil && root != t.Root
}

// read returns the piece of a log that starts at from, or at the first entry that has not expired.
func (s *shelf) read(log string, from int64) (p piece, err error) {
	whole := s.seal(log)
	if from < 0 || from >= whole.Size {
		return p, fmt.Errorf("audit log %q has no signed entry %d: %w", log, from, audit.ErrNotFound)
	}
	if p.run, err = s.store.Export(log, from, whole.Size, runBytes); err != nil {
		return p, err
	}
	end := p.run.From + int64(len(p.run.Entries))
	if end <= from || end > whole.Size {
		return p, fmt.Errorf("audit log %q lacks entry %d: %w", log, from, audit.ErrNotFound)
	}
	p.seal = whole
	if end < whole.Size {
		proof, err := s.store.Prove(log, whole.Size, end)
		if err != nil {
			return p, err
		}
		p.seal.tree = tree{end, p.run.Root}
		p.seal.Steps = append([]step{{whole.tree, proof}}, whole.Steps...)
	}
	return p, nil
}

// add stores a piece whose seal the caller has checked. The piece may skip entries that expired
// before the given time. Errors: audit.ErrDiverged, audit.ErrGap and those of the disk.
func (s *shelf) add(p piece, expiredBefore time.Time) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	log := p.run.Log
	if f, ok := s.fork(log); ok && f.droppedIn(p.run) || s.differs(log, p.seal.tree) {
		return fmt.Errorf("audit log %s: %w", log, audit.ErrDiverged)
	}
	if head, _ := s.store.Head(log); p.seal.Size > head.Size {
		if err := s.store.Import(p.run, expiredBefore); err != nil {
			return err
		}
	}
	if p.seal.Size <= s.seal(log).Size {
		return nil
	}
	return s.keep(log, p.seal)
}
