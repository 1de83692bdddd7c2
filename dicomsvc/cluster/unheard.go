package cluster

import (
	"context"
	"slices"
	"sync/atomic"

	"osteon/erasure/place"
)

// A node that is cut off or slow may have acknowledged instances that no other node knows yet. To
// refuse all reads for that reason would let one line stop every site. So the answer says it.
const (
	// UnheardCode names that warning for programs.
	UnheardCode = "node-unheard"
	// UnheardWarning is its text.
	UnheardWarning = "Not every node answered in time, so the newest images may be missing."
)

type unheardKey struct{}

// WatchUnheard returns a context for one request, about which WasUnheard can be asked.
func WatchUnheard(ctx context.Context) context.Context {
	return context.WithValue(ctx, unheardKey{}, new(atomic.Bool))
}

// NoteUnheard records that a read went on without a node's answer. It does nothing unless ctx
// comes from WatchUnheard.
func NoteUnheard(ctx context.Context) {
	if was, isWatched := ctx.Value(unheardKey{}).(*atomic.Bool); isWatched {
		was.Store(true)
	}
}

// WasUnheard reports whether NoteUnheard was called for the request of ctx.
func WasUnheard(ctx context.Context) bool {
	was, isWatched := ctx.Value(unheardKey{}).(*atomic.Bool)
	return isWatched && was.Load()
}

// NoteLostSite calls NoteUnheard if all nodes of a site are down, unless the site is paused. It
// serves a read that asks no other node. One node of several does not count, because its second
// copies reach the others.
func (v *View) NoteLostSite(ctx context.Context) {
	nodes := v.Nodes()
	for _, n := range nodes {
		isUpThere := func(other place.Node) bool { return other.Site == n.Site && other.Data && other.Live }
		if n.Data && !n.Live && !n.Paused && !n.Vacant && !slices.ContainsFunc(nodes, isUpThere) {
			NoteUnheard(ctx)
			return
		}
	}
}
