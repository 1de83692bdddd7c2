package flow

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/raft/link"
)

const (
	pacedVersion = 1
	// openingMax bounds the wait for the first bytes of a paced stream, and for sending them.
	openingMax = 5 * time.Second
)

// A Mesh opens and serves streams, as a link.Link does.
type Mesh interface {
	OpenStream(ctx context.Context, node place.NodeID, class link.Class, kind link.Kind) (link.Stream, error)
	Handle(kind link.Kind, handler func(context.Context, link.Stream))
}

// MeshConfig is what Wrap needs. All fields are required.
type MeshConfig struct {
	Mesh Mesh
	Site place.SiteID
	// IsKnown reports whether all nodes know paced streams. Until then, the streams are plain.
	IsKnown func() bool
	Now     func() time.Time
}

type mesh struct {
	MeshConfig
	s        *Scheduler
	handlers sync.Map // by link.Kind
}

// Wrap returns a Mesh whose streams are paced by the class of the context that opens them. Those of
// class Store stay plain. A handler's context has the opener's class. Call Wrap once for a link.
//
// The write deadline of a paced stream begins again whenever the stream makes progress.
func (s *Scheduler) Wrap(cfg MeshConfig) Mesh {
	s.mu.Lock()
	s.now, s.routes = cfg.Now, map[place.SiteID]*route{}
	s.mu.Unlock()
	m := &mesh{MeshConfig: cfg, s: s}
	cfg.Mesh.Handle(link.KindPaced, m.serve)
	return m
}

func (m *mesh) Handle(kind link.Kind, handler func(context.Context, link.Stream)) {
	m.handlers.Store(kind, handler)
	m.Mesh.Handle(kind, handler)
}

func (m *mesh) OpenStream(ctx context.Context, node place.NodeID, class link.Class, kind link.Kind) (link.Stream, error) {
	rank := RankOf(ctx)
	first := rank()
	if first == Store || !m.IsKnown() {
		return m.Mesh.OpenStream(ctx, node, class, kind)
	}
	inner, err := m.Mesh.OpenStream(ctx, node, class, link.KindPaced)
	if err != nil {
		return nil, err
	}
	_ = inner.SetWriteDeadline(m.Now().Add(openingMax)) // fails on a dead stream only, as the write will
	if _, err := inner.Write([]byte{pacedVersion, byte(kind), byte(first)}); err != nil {
		link.Abort(inner)
		return nil, fmt.Errorf("open paced stream: %w", err)
	}
	return m.start(inner, rank, first), nil
}

func (m *mesh) serve(ctx context.Context, inner link.Stream) {
	var head [3]byte
	_ = inner.SetReadDeadline(m.Now().Add(openingMax)) // fails on a dead stream only, as the read will
	_, err := io.ReadFull(inner, head[:])
	handler, isKnown := m.handlers.Load(link.Kind(head[1]))
	if err != nil || head[0] != pacedVersion || !isKnown || head[2] >= classes || inner.SetReadDeadline(time.Time{}) != nil {
		link.Abort(inner)
		return
	}
	st := m.start(inner, nil, Class(head[2]))
	handler.(func(context.Context, link.Stream))(With(ctx, st.class), st)
}

// Bind gives a stream that is used again the class of its new work. It leaves a plain stream alone.
func Bind(ctx context.Context, st link.Stream) {
	if paced, ok := st.(*stream); ok {
		paced.rank.Store(new(RankOf(ctx)))
	}
}
