package retrieve

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/journal"
	"osteon/erasure/memo"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// SourceConfig is what a Source is made with.
type SourceConfig struct {
	RingID  place.RingID
	Ring    *cluster.View
	Catalog *catalog.Catalog
	Store   *erasure.Store
	Vault   *vault.Vault
	// Directory names the character sets of senders.
	Directory access.Directory
	// HashReads makes every whole read compute the SHA-256, also of a compressed copy.
	HashReads bool
	// Copy says whether the off-ring copy can stand in for nodes that are down. It may be nil.
	Copy interface {
		Answers(context.Context) bool
		HasPack(context.Context, *catalog.Pack) (bool, error)
	}
	// Scheduler ranks the callers by what they read, with the time from Now. Both may be nil.
	Scheduler *flow.Scheduler
	Now       func() time.Time
	Log       *slog.Logger
}

// A Source reads stored instances and caches their headers. It checks no principal: it serves the
// archive's own workers, and services that have checked one. It is safe for concurrent use.
type Source struct {
	cfg       SourceConfig
	manifests manifestCache
	unsealed  unsealedHeaders
	silent    sync.Map // the IDs of the down nodes that did not answer a recent probe

	// copied holds the packs that a search has found in the off-ring copy.
	copied memo.Cache[place.EncodeID, struct{}]

	// neighbours holds the other node of this site that has a pack, or the zero ID.
	neighbours memo.Cache[neighbourKey, place.NodeID]

	warmedUp chan struct{} // closed after gossipWarmUp
}

// NewSource returns a Source with empty caches.
func NewSource(cfg SourceConfig) *Source {
	warmedUp := make(chan struct{})
	time.AfterFunc(gossipWarmUp, func() { close(warmedUp) })
	src := &Source{cfg: cfg, warmedUp: warmedUp}
	if cfg.Store != nil {
		cfg.Store.Cache().Serve(src.openCached)
	}
	return src
}

// Open opens the bytes of an instance as they were received, without corrections. It follows a
// version that was sealed or resealed since it was found. ctx bounds every read of the object, and
// the caller closes it.
func (src *Source) Open(ctx context.Context, in *Instance) (*Object, error) {
	o, err := src.openLocated(ctx, in)
	if err == nil || ctx.Err() != nil {
		return o, err
	}
	now, ok := src.moved(ctx, in.located)
	if !ok {
		return nil, err
	}
	moved := *in
	moved.located = now
	return src.openLocated(ctx, &moved)
}

// moved returns where a version is that could not be read where it was found; false when that is where it still should be. It may
// have been sealed meanwhile, or sealed anew, and what was there before goes as soon as its nodes hear of it, which may be before this
// node does.
func (src *Source) moved(ctx context.Context, was catalog.Located) (now catalog.Located, ok bool) {
	look := func() bool {
		var err error
		now, err = src.cfg.Catalog.Find(ctx, was.Instance.Version)
		return err == nil && (now.State != was.State || now.Pack != was.Pack || !slices.Equal(now.Holders, was.Holders))
	}
	if look() {
		return now, true
	}
	if err := src.cfg.Ring.CatchUp(ctx, readBehindMax); err != nil {
		src.cfg.Log.Debug("not known whether the catalog here is behind", "err", err)
		return was, false
	}
	return now, look()
}

func (src *Source) openLocated(ctx context.Context, in *Instance) (*Object, error) {
	stored, err := src.openNearest(ctx, in.located)
	if err != nil {
		return nil, err
	}
	o := &Object{ctx: ctx, instance: in, from: src.decode(in.located, stored), trustChunks: !src.cfg.HashReads}
	if _, ok := stored.(*packCopy); ok {
		o.packedIn = src
	}
	return o, nil
}

// openNearest opens the stored bytes of the nearest copy of a version.
func (src *Source) openNearest(ctx context.Context, l catalog.Located) (erasure.Object, error) {
	if hot, err := src.Outage().open(ctx, l); hot != nil || err != nil {
		return hot, err
	}
	key := journal.Key(l.Instance.Version)
	if l.State != catalog.VersionSealed {
		from, err := src.cfg.Store.OpenStored(ctx, key, l.Instance.Size, l.Holders)
		if err != nil {
			return nil, status.FromStore(err)
		}
		return &journalCopy{Object: from, source: src, located: l}, nil
	}
	if hot, err := src.cfg.Store.OpenStoredHot(key); err == nil {
		return &journalCopy{Object: hot, source: src, located: l}, nil
	}
	p, err := src.lookUpPack(ctx, l.Pack)
	if err != nil {
		return nil, err
	}
	if near := src.openAtSite(ctx, p, l); near != nil {
		return &journalCopy{Object: near, source: src, located: l}, nil
	}
	pack, err := src.openShared(ctx, p)
	if errors.Is(err, status.ErrUnavailable) {
		if hot := src.hotNearby(ctx, l); hot != nil {
			return hot, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &packCopy{packed: packed{pack, l.Entry}, source: src, located: l}, nil
}

// nearby returns the other data nodes that are up. Any of them may have a hot copy.
func (src *Source) nearby() (near []place.NodeID) {
	for _, m := range src.cfg.Ring.Nodes() {
		if m.Live && m.Data && m.ID != src.cfg.Ring.Self() {
			near = append(near, m.ID)
		}
	}
	return near
}

// hotNearby opens a hot copy at another node that is up, nil when there is none: on an island too few shards of a pack can be reached.
func (src *Source) hotNearby(ctx context.Context, l catalog.Located) erasure.Object {
	near := src.nearby()
	if len(near) == 0 {
		return nil
	}
	hot, err := src.cfg.Store.OpenStoredElsewhere(ctx, journal.Key(l.Instance.Version), l.Instance.Size, near)
	if err != nil {
		return nil // the pack's error says more
	}
	return hot
}

// packed is the stored bytes of one version in an open pack.
type packed struct {
	*erasure.SealedPack
	entry catalog.SealEntry
}

func (p packed) Size() int64 { return p.entry.Size }

func (p packed) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	return p.SealedPack.CopyRange(ctx, w, p.entry.Offset+off, n)
}

// packCopy is a version in its pack. A read that fails goes on where the version is then: packs are sealed anew, and the shards of the
// old one are deleted.
type packCopy struct {
	packed
	source  *Source
	located catalog.Located
}

// OpenPacked opens the stored bytes of a sealed version in its pack, even if there is a hot copy.
// They may be compressed: see NewObject. The caller closes the object.
func (src *Source) OpenPacked(ctx context.Context, l catalog.Located) (erasure.Object, error) {
	from, err := src.openPacked(ctx, l)
	if err != nil {
		return nil, err
	}
	return from, nil
}

func (src *Source) openPacked(ctx context.Context, l catalog.Located) (*packCopy, error) {
	p, err := src.lookUpPack(ctx, l.Pack)
	if err != nil {
		return nil, err
	}
	pack, err := src.openShared(ctx, p)
	if err != nil {
		return nil, err
	}
	return &packCopy{packed: packed{pack, l.Entry}, source: src, located: l}, nil
}

func (p *packCopy) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	for {
		out := &tally{w: w}
		err := p.packed.CopyRange(ctx, out, off, n)
		if err == nil || out.err != nil || ctx.Err() != nil {
			return err
		}
		l, moved := p.source.moved(ctx, p.located)
		if !moved && errors.Is(err, erasure.ErrUnavailable) {
			if hot := p.source.hotNearby(ctx, p.located); hot != nil {
				if other := otherForm(p, hot); other != nil {
					return errors.Join(err, other, hot.Close())
				}
				return errors.Join(hot.CopyRange(ctx, w, off+out.n, n-out.n), hot.Close())
			}
		}
		if !moved || l.State != catalog.VersionSealed || plant.Is(plant.ReadNotFollowed) {
			return err
		}
		now, nerr := p.source.openPacked(ctx, l)
		if nerr != nil {
			return errors.Join(err, nerr)
		}
		if other := otherForm(p, now); other != nil {
			return errors.Join(err, other, now.Close())
		}
		p.SealedPack.Close()
		*p = *now
		off, n = off+out.n, n-out.n
	}
}

// journalCopy is a copy in a journal, here or at its holders. A read that it fails goes on in the version's pack:
// a hot copy is damaged or evicted, or the version was sealed and its records were freed since it was found.
type journalCopy struct {
	erasure.Object
	source  *Source
	located catalog.Located
}

func (j *journalCopy) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	out := &tally{w: w}
	err := j.Object.CopyRange(ctx, out, off, n)
	if err == nil || out.err != nil || ctx.Err() != nil {
		return err
	}
	l := j.located
	if l.State == catalog.VersionSealed {
		j.source.cfg.Log.Error("hot copy unreadable, read from the pack", "pack", l.Pack, "err", err)
	} else if l, _ = j.source.moved(ctx, l); l.State != catalog.VersionSealed {
		return err
	}
	pack, perr := j.source.openPacked(ctx, l)
	if perr != nil {
		return errors.Join(err, perr)
	}
	defer pack.Close()
	if other := otherForm(j, pack); other != nil {
		return errors.Join(err, other)
	}
	return pack.CopyRange(ctx, w, off+out.n, n-out.n)
}

// InPack returns a version in an open pack. The caller closes the pack, and not the object.
func InPack(ctx context.Context, pack *erasure.SealedPack, l catalog.Located) *Object {
	return NewObject(ctx, l, packed{pack, l.Entry})
}
