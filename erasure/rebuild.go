package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/link"
)

// RebuildSpec says which shard of a pack shall lie at this node.
type RebuildSpec struct {
	// Pack is as the catalog has it; its Key is not needed.
	Pack PackRef
	// Index is the shard's number, Root what the catalog has recorded for it.
	Index int
	// Disk of this node on which it shall lie; zero: the first one.
	Disk place.DiskID
	Root [32]byte
	// Generation of the placement that the shard is held for: that of Pack for a shard that stays at this node, so that readers who have
	// not heard of the move are served too, the next one for a shard that moves here.
	Generation uint64
	// Leave is the room for new packs that the node must keep, in bytes.
	Leave int64
	// Pace is called before each n bytes of the shard are fetched and holds the work back; nil: nothing does.
	Pace func(ctx context.Context, n int) error
	// UseFallback reads from the store's fallback if the ring's shards are too few or give another root.
	UseFallback bool

	fallback Fallback
}

// ErrBeingMade: another call is at work on the same shard.
var ErrBeingMade = errors.New("the shard is being written already")

// Rebuild makes sure that a shard lies here as it was sealed, whatever became of its file: it is copied from its holder, if that can
// still be read, or else computed from K others, of which each other site sends one sum. It returns after fsync, and after the file was read again
// and held against the root. A damaged file of the shard serves readers meanwhile and lends its good blocks.
//
// It holds a few MiB however long the shard is. The catalog hears nothing of it: the caller records the move, or removes the shard again.
// Errors: journal.ErrFull if the shard is not here yet and would take the room of new images, ErrTooFewShards, shard.ErrRoot when what the others decode to is not what was sealed, ErrBeingMade, those of the disk.
func (s *Store) Rebuild(ctx context.Context, spec RebuildSpec) error {
	if spec.UseFallback && spec.fallback == nil {
		spec.fallback = s.fallback()
	}
	err := s.rebuild(ctx, spec)
	if spec.fallback != nil && errors.Is(err, shard.ErrRoot) {
		spec.Pack.Away = everyNode
		err = s.rebuild(ctx, spec)
	}
	if err != nil {
		return fmt.Errorf("rebuild shard %d of pack %s: %w", spec.Index, spec.Pack.Pack, err)
	}
	return nil
}

func (s *Store) rebuild(ctx context.Context, spec RebuildSpec) error {
	h := shard.Header{
		Ring: s.cfg.Ring, Pack: spec.Pack.Pack, Encode: spec.Pack.Encode, Geometry: spec.Pack.Geometry, Index: spec.Index,
		CellBytes: spec.Pack.CellBytes, BlockBytes: spec.Pack.BlockBytes, StreamBytes: spec.Pack.StreamBytes,
	}
	if err := h.Check(); err != nil {
		return err
	}
	if len(spec.Pack.Placement) != h.Geometry.N() {
		return fmt.Errorf("geometry %v with %d slots", h.Geometry, len(spec.Pack.Placement))
	}
	d, err := s.taking(spec.Disk)
	if err != nil {
		return err
	}
	at := shardAddress{pack: h.Pack, encode: h.Encode, index: h.Index} // of any generation
	if !s.make(at, true) {
		return ErrBeingMade
	}
	defer s.make(at, false)
	if s.cfg.Shards != nil {
		if err := s.cfg.Shards.Hold(h.Pack, h.Encode, h.Index, spec.Generation); err != nil {
			return err
		}
	}
	var own []*heldShard
	for _, from := range s.all() {
		r, err := s.openOn(from, h.Pack, h.Encode, h.Index)
		if err != nil {
			continue // the others have it too
		}
		defer r.Close()
		if own = append(own, r); from != d {
			continue
		}
		if root, err := r.Verify(ctx); err == nil && root == spec.Root {
			return nil // it came back, or an earlier attempt ended here
		}
	}
	if err := d.room(s.cfg.Now()); err != nil {
		return err
	}
	err = s.write(ctx, spec, d, h, own)
	if errors.Is(err, shard.ErrRoot) { // the catalog does not say of which version of the format the shard was
		h.Version1 = true
		if old := s.write(ctx, spec, d, h, own); !errors.Is(old, shard.ErrRoot) {
			err = old
		}
	}
	return err
}

// write makes the shard's file; own are those that other disks have, and a damaged one in its place.
func (s *Store) write(ctx context.Context, spec RebuildSpec, d *disk, h shard.Header, own []*heldShard) error {
	release, err := d.claim(h.StreamBytes/int64(h.Geometry.K), spec.Leave, s.all())
	if err != nil {
		return err
	}
	defer release()
	r := s.newRebuilding(spec, h.Shape())
	defer r.close()
	if spec.fallback != nil {
		return s.mend(ctx, spec.Pack, spec.fallback.inBulk, d, h, spec.Root, func(n int64) error { return r.paced(ctx, int(n)) })
	}
	w, err := d.replace(h, spec.Root)
	if err != nil {
		return err
	}
	defer w.Abort() // nothing after Commit
	for _, o := range own {
		r.whole = slices.Insert(r.whole, 0, siteSource{o, s.cfg.Site})
	}
	if err := r.copy(ctx, w); err != nil {
		return err
	}
	_, err = w.Commit(ctx, h.StreamBytes)
	return err
}

// make notes that a shard is being made, or not any more; false when it was already.
func (s *Store) make(at shardAddress, begin bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if begin && s.making[at] {
		return false
	}
	if delete(s.making, at); begin {
		s.making[at] = true
	}
	return true
}

// RemoveMoved deletes a shard that is at another node since a placement generation, with its entry in the holder index. One that is not here is
// fine; one that came back for a later generation, or is coming, stays: that is an error.
func (s *Store) RemoveMoved(pack place.PackID, encode place.EncodeID, index int, generation uint64) error {
	at := shardAddress{pack: pack, encode: encode, index: index}
	if !s.make(at, true) {
		return fmt.Errorf("remove shard %d of pack %s: %w", index, pack, ErrBeingMade)
	}
	defer s.make(at, false)
	if s.cfg.Shards != nil {
		if err := s.cfg.Shards.Check(pack, encode, index, generation); err != nil {
			return err
		}
	}
	return s.removeShard(pack, encode, index)
}

// rebuilding is one shard on its way. The code works byte by byte, so the same range of all shards is a stripe of its own: the
// shard is fetched range by range, whatever its cells are. One range is fetched at a time.
type rebuilding struct {
	store *Store
	spec  RebuildSpec
	shape shard.Shape

	whole   []siteSource        // of the shard itself
	sites   []siteShards        // where the others are, in the order in which they are asked
	failed  map[int]error       // shards that cannot be reached
	sources map[int]shardCloser // of the others
	summers map[place.NodeID]*summer
}

// siteShards are the shards that one site has.
type siteShards struct {
	site    place.SiteID
	indexes []int
}

// siteSource is a source and the site that its bytes come from.
type siteSource struct {
	ShardSource
	site place.SiteID
}

type shardCloser interface {
	ShardSource
	io.Closer
}

func (s *Store) newRebuilding(spec RebuildSpec, shape shard.Shape) *rebuilding {
	r := &rebuilding{
		store: s, spec: spec, shape: shape,
		failed: map[int]error{}, sources: map[int]shardCloser{}, summers: map[place.NodeID]*summer{},
	}
	live := map[place.NodeID]bool{s.cfg.Self: true}
	for _, n := range s.cfg.Topology() {
		live[n.ID] = live[n.ID] || n.Live
	}
	at := map[place.SiteID][]int{}
	for i, slot := range spec.Pack.Placement {
		switch {
		case i == spec.Index && (slot.Node == s.cfg.Self || !live[slot.Node]):
		case !live[slot.Node]:
			r.failed[i] = errNodeDown
		case i == spec.Index:
			r.whole = append(r.whole, siteSource{r.shard(i), slot.Site})
		default:
			at[slot.Site] = append(at[slot.Site], i)
		}
	}
	for site, indexes := range at {
		r.sites = append(r.sites, siteShards{site, indexes})
	}
	// This site first, then those that have most: each of them costs one sum, however many shards go into it.
	slices.SortFunc(r.sites, func(a, b siteShards) int {
		switch s.cfg.Site {
		case a.site:
			return -1
		case b.site:
			return 1
		}
		return cmp.Or(cmp.Compare(len(b.indexes), len(a.indexes)), cmp.Compare(a.site, b.site))
	})
	return r
}

var errNodeDown = errors.New("its node is down")

// shard returns where shard i of the pack is read.
func (r *rebuilding) shard(i int) ShardSource {
	if r.sources[i] == nil {
		r.sources[i] = r.store.sourceOf(r.spec.Pack.Placement[i].Node, shardAddress{r.spec.Pack.Pack, r.spec.Pack.Encode, i, r.spec.Pack.Generation})
	}
	return r.sources[i]
}

// sourceOf returns a source over a shard at a node.
func (s *Store) sourceOf(node place.NodeID, at shardAddress) shardCloser {
	if node == s.cfg.Self {
		return &ownSource{store: s, at: at}
	}
	return &remoteSource{store: s, node: node, at: at, class: link.ClassShard}
}

func (r *rebuilding) close() {
	for _, c := range r.sources {
		_ = c.Close() // only read from
	}
	for _, c := range r.summers {
		c.close()
	}
}

// fetched is a range of the shard.
type fetched struct {
	bytes []byte
	err   error
}

// copy writes the whole payload to w, a range ahead of the disk.
func (r *rebuilding) copy(ctx context.Context, w ShardSink) error {
	ctx, cancel := context.WithCancel(ctx)
	var ahead sync.WaitGroup
	defer ahead.Wait()
	defer cancel()
	cell := int64(r.shape.CellBytes)
	step := max(rebuildBytes/cell, 1) * cell
	body := r.shape.BodyBytes()
	fetch := func(off int64) chan fetched {
		out := make(chan fetched, 1)
		if off < body {
			ahead.Go(func() { // ends with ctx; never blocks on out
				b := make([]byte, min(step, body-off))
				err := r.paced(ctx, len(b))
				if err == nil {
					err = r.fetch(ctx, b, off)
				}
				out <- fetched{b, err}
			})
		}
		return out
	}
	next := fetch(0)
	for off := int64(0); off < body; off += step {
		got := <-next
		if got.err != nil {
			return got.err
		}
		next = fetch(off + step)
		for cells := got.bytes; len(cells) > 0; {
			n := min(int(cell), len(cells))
			if err := w.WriteCell(ctx, cells[:n]); err != nil {
				return err
			}
			cells = cells[n:]
		}
	}
	return nil
}

func (r *rebuilding) paced(ctx context.Context, n int) error {
	if r.spec.Pace == nil {
		return nil
	}
	return r.spec.Pace(ctx, n)
}

// fetch fills dst with the shard's payload at off, a multiple of the block size. Where shards are damaged in different blocks it
// goes on block by block.
func (r *rebuilding) fetch(ctx context.Context, dst []byte, off int64) error {
	for n := 0; n < len(r.whole); {
		src := r.whole[n]
		err := src.ReadShard(ctx, dst, off)
		switch {
		case err == nil:
			r.store.traffic.add(src.site, r.store.cfg.Site, len(dst))
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, shard.ErrCorrupt): // which says nothing of its other blocks
			n++
		default:
			r.whole = slices.Delete(r.whole, n, n+1)
		}
	}
	err := r.decode(ctx, dst, off)
	block := r.shape.BlockBytes
	if err == nil || len(dst) <= block || !errors.Is(err, ErrTooFewShards) || !errors.Is(err, shard.ErrCorrupt) {
		return err
	}
	half := (len(dst)/block + 1) / 2 * block
	if err := r.fetch(ctx, dst[:half], off); err != nil {
		return err
	}
	return r.fetch(ctx, dst[half:], off+int64(half))
}

// decode computes a range from K other shards, leaving out more of them until it succeeds or too few are left.
func (r *rebuilding) decode(ctx context.Context, dst []byte, off int64) error {
	bad := maps.Clone(r.failed)
	for {
		parts := r.choose(bad)
		if parts == nil {
			errs := []error{fmt.Errorf("%d others are needed: %w", r.shape.Geometry.K, ErrTooFewShards)}
			for _, i := range slices.Sorted(maps.Keys(bad)) {
				errs = append(errs, fmt.Errorf("shard %d: %w", i, bad[i]))
			}
			return errors.Join(errs...)
		}
		failed, err := r.sum(ctx, dst, off, parts)
		if err != nil || len(failed) == 0 {
			return err
		}
		for i, err := range failed {
			bad[i] = err
			if !errors.Is(err, shard.ErrCorrupt) {
				r.failed[i] = err
			}
		}
	}
}

// choose returns K shards that are not bad, by site, from as few sites as there can be; nil when there are fewer.
func (r *rebuilding) choose(bad map[int]error) (parts []siteShards) {
	want := r.shape.Geometry.K
	for _, s := range r.sites {
		part := siteShards{site: s.site}
		for _, i := range s.indexes {
			if _, out := bad[i]; !out && want > 0 {
				part.indexes = append(part.indexes, i)
				want--
			}
		}
		if len(part.indexes) > 0 {
			parts = append(parts, part)
		}
	}
	if want > 0 {
		return nil
	}
	return parts
}

// traffic counts the bytes that rebuilding took from other sites.
type traffic struct {
	mu sync.Mutex

	from map[place.SiteID]int64
}

func (t *traffic) add(from, own place.SiteID, n int) {
	if from == own {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.from == nil {
		t.from = map[place.SiteID]int64{}
	}
	t.from[from] += int64(n)
}

// RebuildTraffic returns how many bytes Rebuild has taken from each other site.
func (s *Store) RebuildTraffic() map[place.SiteID]int64 {
	s.traffic.mu.Lock()
	defer s.traffic.mu.Unlock()
	return maps.Clone(s.traffic.from)
}
