// Package pieces keeps uploaded files outside the archive, as encrypted pieces on two nodes.
//
// No record says where a piece is. All nodes rank the ring alike for a file. A writer takes the
// first nodes that answer, and a reader tries them in the same order. The caller keeps the key, and
// must never give one piece two contents.
//
// A piece is the file DIR/ID/NUMBER:
//
//	"OSTUPLD" | version u8 | nonce [12] | ciphertext | tag [16]
//
// The cipher is AES-256-GCM. Its additional data are the first 8 bytes, the ID and the number.
package pieces

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/raft/link"
)

const (
	// Bytes is the size of each piece but the last. A broken connection costs one piece.
	Bytes = 4 << 20
	// copiesWanted equals the number of journals that hold a new instance.
	copiesWanted = 2
	// messageBytesMax holds a piece with its header and its tag.
	messageBytesMax = Bytes + 64
	// callTimeout bounds the transfer of one piece between two nodes.
	callTimeout = 30 * time.Second
	// diskFreeBytesMin is the space that pieces leave for the node's databases.
	diskFreeBytesMin = 1 << 30
)

// ErrMissing means that no running node has an intact copy of a piece.
var ErrMissing = errors.New("no running node has a part of the upload; " +
	"start the nodes that are down, or discard the upload and ask for it again")

// Config is what New needs. All fields are required.
type Config struct {
	FS    vfs.FS
	Dir   string
	Mesh  *link.Link
	Nodes func() []place.Node
}

// A Store reads and writes pieces at any node. It is safe for concurrent use.
type Store struct {
	disk
	cfg Config
}

// New returns a Store, which answers the other nodes from now on.
func New(cfg Config) *Store {
	s := &Store{disk: disk{fs: cfg.FS, dir: cfg.Dir}, cfg: cfg}
	cfg.Mesh.Handle(link.KindUpload, s.serve)
	return s
}

// Copies returns how many nodes have a piece when Put succeeds.
func (s *Store) Copies() int {
	staying := 0
	for _, n := range s.cfg.Nodes() {
		if n.Data && !n.Draining && !n.Vacant {
			staying++
		}
	}
	return max(1, min(staying, copiesWanted))
}

// ranked returns the live nodes in the order of a file.
func (s *Store) ranked(id string) (list []place.Node) {
	live := map[place.NodeID]place.Node{}
	var ids []place.NodeID
	for _, n := range s.cfg.Nodes() {
		if n.Data && n.Live {
			live[n.ID], ids = n, append(ids, n.ID)
		}
	}
	for _, node := range place.Rendezvous([]byte(id), ids) {
		list = append(list, live[node])
	}
	return list
}

// Put encrypts a piece, and returns once Copies nodes have synced it.
func (s *Store) Put(ctx context.Context, f File, number int, plain []byte) error {
	return s.spread(ctx, f.ID, number, f.seal(number, plain), nil)
}

// spread adds holders to a piece until it has enough. It prefers another site.
func (s *Store) spread(ctx context.Context, id string, number int, sealed []byte, holders []place.Node) error {
	free := slices.DeleteFunc(s.ranked(id), func(n place.Node) bool {
		return n.Cordoned || n.Paused || len(holders) > 0 && n.ID == holders[0].ID
	})
	cause := errors.New("the others are down, cordoned or paused")
	for len(holders) < s.Copies() {
		if len(free) == 0 {
			return fmt.Errorf("only %d of %d nodes took a copy: %w", len(holders), s.Copies(), cause)
		}
		at := max(0, slices.IndexFunc(free, func(n place.Node) bool {
			return len(holders) == 0 || n.Site != holders[0].Site
		}))
		if _, err := s.call(ctx, free[at].ID, message{opWrite, id, number, sealed}); err != nil {
			cause = fmt.Errorf("node %s: %w", free[at].Name, err)
		} else {
			holders = append(holders, free[at])
		}
		free = slices.Delete(free, at, at+1)
	}
	return nil
}

// get returns the first intact copy of a piece. It moves that copy's node to the front of nodes.
func (s *Store) get(ctx context.Context, f File, number int, nodes []place.Node) ([]byte, error) {
	for i, n := range nodes {
		sealed, err := s.call(ctx, n.ID, message{op: opRead, id: f.ID, number: number})
		if err != nil {
			continue
		}
		if plain, err := f.open(number, sealed); err == nil {
			nodes[0], nodes[i] = n, nodes[0]
			return plain, nil
		}
	}
	return nil, cmp.Or(ctx.Err(), ErrMissing)
}

// holders returns the live nodes that have each piece. Errors: ErrMissing.
func (s *Store) holders(ctx context.Context, f File) ([][]place.Node, error) {
	holders := make([][]place.Node, f.Count())
	for _, n := range s.ranked(f.ID) {
		// A node that does not answer counts as empty.
		has, _ := s.call(ctx, n.ID, message{op: opList, id: f.ID, number: len(holders)})
		for i := range min(len(has), len(holders)) {
			if has[i] != 0 {
				holders[i] = append(holders[i], n)
			}
		}
	}
	if slices.ContainsFunc(holders, func(nodes []place.Node) bool { return len(nodes) == 0 }) {
		return nil, cmp.Or(ctx.Err(), ErrMissing)
	}
	return holders, nil
}

// Repair copies the pieces whose nodes are down or draining. Errors: ErrMissing, and those of Put.
func (s *Store) Repair(ctx context.Context, f File) error {
	holders, err := s.holders(ctx, f)
	for number, nodes := range holders {
		staying := slices.DeleteFunc(slices.Clone(nodes), func(n place.Node) bool { return n.Draining })
		if len(staying) >= s.Copies() {
			continue
		}
		plain, err := s.get(ctx, f, number, nodes)
		if err == nil {
			err = s.spread(ctx, f.ID, number, f.seal(number, plain), staying)
		}
		if err != nil {
			return err
		}
	}
	return err
}

// Open returns a file's content, which can be read until ctx ends. It holds one piece in memory.
// Errors, also of the reader: ErrMissing.
func (s *Store) Open(ctx context.Context, f File) (io.Reader, error) {
	if _, err := s.holders(ctx, f); err != nil {
		return nil, err
	}
	nodes := s.ranked(f.ID)
	return &reader{count: f.Count(), get: func(n int) ([]byte, error) { return s.get(ctx, f, n, nodes) }}, nil
}

type reader struct {
	get         func(number int) ([]byte, error)
	next, count int
	piece       bytes.Reader
}

func (r *reader) Read(p []byte) (int, error) {
	if r.piece.Len() == 0 && r.next < r.count {
		plain, err := r.get(r.next)
		if err != nil {
			return 0, err
		}
		r.piece.Reset(plain)
		r.next++
	}
	return r.piece.Read(p)
}
