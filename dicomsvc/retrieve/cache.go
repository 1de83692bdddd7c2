package retrieve

import (
	"context"
	"fmt"
	"slices"
	"time"

	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/journal"
	"osteon/erasure/memo"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// This file connects the reads of callers with the scheduler and with the read cache.

const (
	// neighbourWait is how long a read waits to hear whether another node of the site has a pack.
	// The answer holds for neighbourFor.
	neighbourWait, neighbourFor = 100 * time.Millisecond, 10 * time.Second
	neighboursKept              = 1024
)

type glanceKey struct{}

// Glance returns a context for a read that no others are likely to follow, such as a thumbnail's.
func Glance(ctx context.Context) context.Context { return context.WithValue(ctx, glanceKey{}, true) }

// Uncached returns a context for a read that vouches for what the ring has stored.
func Uncached(ctx context.Context) context.Context {
	return erasure.WithIntent(ctx, erasure.Intent{Bypass: true})
}

// For returns a context for the reads of a caller. It gives them their class, and says what the cache
// does for them. isBulk is the caller's mark.
func (src *Source) For(ctx context.Context, p catalog.Principal, isBulk bool) context.Context {
	switch {
	case isBulk:
		ctx = flow.InBackground(ctx)
	case !flow.HasClass(ctx) && src.cfg.Scheduler != nil:
		ctx = src.cfg.Scheduler.ForReader(ctx, fmt.Sprintf("%d %s %s", p.Kind, p.Name, readerOf(p)), src.cfg.Now)
	}
	if erasure.IntentOf(ctx).Bypass {
		return ctx
	}
	isCaller := p.Kind != catalog.PrincipalSystem && p.Kind != catalog.PrincipalNode
	return erasure.WithIntent(ctx, erasure.Intent{
		Ahead: ctx.Value(glanceKey{}) == nil, Keep: isCaller && !isBulk, Floods: src.cfg.Store.Cache().Floods(ctx),
	})
}

// readerOf tells apart the callers who have no name of their own.
func readerOf(p catalog.Principal) string {
	if p.Kind == catalog.PrincipalAnonymous {
		return p.From
	}
	return p.User
}

// isCached reports whether this node's cache has all of a sealed version.
func (src *Source) isCached(p *catalog.Pack, l catalog.Located) bool {
	return src.cfg.Store.Cache().Has(ShardsOf(p), l.Entry.Offset, l.Entry.Size)
}

// openCached opens the stored bytes of a version for another node, or returns nil if the cache lacks some.
func (src *Source) openCached(ctx context.Context, key journal.Key) erasure.Object {
	l, err := src.cfg.Catalog.Find(ctx, catalog.VersionID(key))
	if err != nil || l.State != catalog.VersionSealed {
		return nil
	}
	p, err := src.cfg.Catalog.Pack(ctx, l.Pack)
	if err != nil || !src.isCached(p, l) {
		return nil
	}
	pack, err := src.openShared(ctx, p)
	if err != nil {
		return nil
	}
	return packed{pack, l.Entry}
}

type neighbourKey struct {
	pack   place.PackID
	period int64
}

// openAtSite opens a version at another node of this site, if that spares the line. Otherwise it
// returns nil. So a study that was warmed or read at one node serves the whole site.
func (src *Source) openAtSite(ctx context.Context, p *catalog.Pack, l catalog.Located) erasure.Object {
	if !erasure.IntentOf(ctx).Ahead || src.cfg.Now == nil {
		return nil
	}
	site := src.siteNodes()
	if len(site) < 2 || ShardsOf(p).Decodable(func(id place.NodeID) bool { return slices.Contains(site, id) }) || src.isCached(p, l) {
		return nil
	}
	open := func(id place.NodeID) erasure.Object {
		soon, cancel := context.WithTimeout(ctx, neighbourWait)
		defer cancel()
		o, _ := src.cfg.Store.OpenStoredElsewhere(soon, journal.Key(l.Instance.Version), l.Instance.Size, []place.NodeID{id}) // the pack is the other way
		return o
	}
	var found erasure.Object
	key := neighbourKey{p.ID, src.cfg.Now().UnixNano() / int64(neighbourFor)}
	holder, _ := src.neighbours.Load(ctx, memo.Limits{Bytes: neighboursKept}, key, func() (place.NodeID, int, error) {
		for _, id := range site {
			if id == src.cfg.Ring.Self() {
				continue
			}
			if found = open(id); found != nil {
				return id, 1, nil
			}
		}
		return place.NodeID{}, 1, nil
	})
	if found == nil && !holder.IsZero() {
		found = open(holder)
	}
	return found
}

// siteNodes returns the live data nodes of this site.
func (src *Source) siteNodes() (ids []place.NodeID) {
	nodes := src.cfg.Ring.Nodes()
	self := slices.IndexFunc(nodes, func(n place.Node) bool { return n.ID == src.cfg.Ring.Self() })
	for _, n := range nodes {
		if self >= 0 && n.Site == nodes[self].Site && n.Live && n.Data {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
