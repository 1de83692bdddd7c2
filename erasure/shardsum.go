package erasure

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/erasure/stripe"
	"osteon/raft/link"
)

// The shard sum stream (kind KindShardSum) lets a node of another site add up what the shards there contribute to one that is
// lost, so that one range crosses the wide area instead of one for each shard. It carries any number of requests, little-endian:
//
//	version u8 = 1, pack 16, encode 16, generation u64, k u8, m u8, lost u8, zero u8,
//	all shards that are added up anywhere u32 (bit i: shard i), offset u64, length u32, n u8, n * (index u8, node 16)
//
// The n shards are those to be read for this sum. The answer is status u8 = 0, the sum and its CRC32C u32; or status u8 = 3,
// n u8, n * (index u8, status u8 as in a shard read answer): the shards that could not be read.
const (
	shardSumHead = 1 + 16 + 16 + 8 + 4 + 4 + 8 + 4 + 1
	shardSumEach = 1 + 16
)

// sumRequest is one request of a shard sum stream.
type sumRequest struct {
	at       shardAddress // index: the lost shard
	geometry place.Geometry
	have     []int // K shards, ascending
	off      int64
	length   int
	read     []int
	nodes    []place.NodeID // that have them
}

func (q *sumRequest) encode() []byte {
	b := make([]byte, 0, shardSumHead+len(q.read)*shardSumEach)
	b = append(b, shardVersion)
	b = append(b, q.at.pack[:]...)
	b = append(b, q.at.encode[:]...)
	b = binary.LittleEndian.AppendUint64(b, q.at.generation)
	b = append(b, byte(q.geometry.K), byte(q.geometry.M), byte(q.at.index), 0)
	var have uint32
	for _, i := range q.have {
		have |= 1 << i
	}
	b = binary.LittleEndian.AppendUint32(b, have)
	b = binary.LittleEndian.AppendUint64(b, uint64(q.off))
	b = binary.LittleEndian.AppendUint32(b, uint32(q.length))
	b = append(b, byte(len(q.read)))
	for n, i := range q.read {
		b = append(append(b, byte(i)), q.nodes[n][:]...)
	}
	return b
}

var errSumRequest = errors.New("shard sum: malformed request")

// readSumRequest reads what encode wrote, and checks all of it.
func readSumRequest(in io.Reader) (*sumRequest, error) {
	var b [shardSumHead]byte
	if _, err := io.ReadFull(in, b[:]); err != nil {
		return nil, err
	}
	q := &sumRequest{
		at: shardAddress{
			pack: place.PackID(b[1:17]), encode: place.EncodeID(b[17:33]), generation: binary.LittleEndian.Uint64(b[33:]), index: int(b[43]),
		},
		geometry: place.Geometry{K: int(b[41]), M: int(b[42])},
		off:      int64(binary.LittleEndian.Uint64(b[49:])), length: int(binary.LittleEndian.Uint32(b[57:])),
	}
	have := binary.LittleEndian.Uint32(b[45:])
	for i := range 32 {
		if have&(1<<i) != 0 {
			q.have = append(q.have, i)
		}
	}
	n := int(b[61])
	if b[0] != shardVersion || q.geometry.Check() != nil || q.geometry.K == 1 || q.at.index >= q.geometry.N() || q.off < 0 ||
		q.length == 0 || q.length > rebuildBytes || len(q.have) != q.geometry.K || q.have[len(q.have)-1] >= q.geometry.N() ||
		slices.Contains(q.have, q.at.index) || n == 0 || n > len(q.have) {
		return nil, errSumRequest
	}
	for range n {
		var each [shardSumEach]byte
		if _, err := io.ReadFull(in, each[:]); err != nil {
			return nil, err
		}
		if i := int(each[0]); !slices.Contains(q.have, i) || slices.Contains(q.read, i) {
			return nil, errSumRequest
		}
		q.read, q.nodes = append(q.read, int(each[0])), append(q.nodes, place.NodeID(each[1:]))
	}
	return q, nil
}

// add reads the shards of the request, all at once, and puts what they contribute into sum. It returns those that could not be read.
func (q *sumRequest) add(ctx context.Context, codec *Codec, sum []byte, source func(n int) ShardSource) (failed map[int]error, err error) {
	cells := make([][]byte, q.geometry.N())
	errs := make([]error, len(q.read))
	var reading sync.WaitGroup
	for n, i := range q.read {
		room := codec.slabs.get(q.length)
		defer codec.slabs.put(room)
		cells[i] = *room
		src := source(n)
		reading.Go(func() { errs[n] = src.ReadShard(ctx, cells[i], q.off) }) // ends with the read
	}
	reading.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	for n, i := range q.read {
		if errs[n] != nil {
			if failed == nil {
				failed = map[int]error{}
			}
			failed[i] = errs[n]
		}
	}
	if failed != nil {
		return failed, nil
	}
	coder, err := codec.coder(q.geometry)
	if err != nil {
		return nil, err
	}
	return nil, coder.Partial([][]byte{sum}, []int{q.at.index}, q.have, cells)
}

// sum computes a range of the shard from K others, each site's part at the same time. It returns those that could not be read.
func (r *rebuilding) sum(ctx context.Context, dst []byte, off int64, parts []siteShards) (map[int]error, error) {
	if r.shape.Geometry.K == 1 {
		i := parts[0].indexes[0]
		err := r.shard(i).ReadShard(ctx, dst, off)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil:
			return map[int]error{i: err}, nil
		}
		r.store.traffic.add(parts[0].site, r.store.cfg.Site, len(dst))
		return nil, nil
	}
	var have []int
	for _, part := range parts {
		have = append(have, part.indexes...)
	}
	slices.Sort(have)
	asks := make([]*sumRequest, len(parts))
	helpers := make([]*summer, len(parts))
	for n, part := range parts { // what the sums share is made before they are
		asks[n] = &sumRequest{
			at:       shardAddress{r.spec.Pack.Pack, r.spec.Pack.Encode, r.spec.Index, r.spec.Pack.Generation},
			geometry: r.shape.Geometry, have: have, off: off, length: len(dst), read: part.indexes,
		}
		for _, i := range part.indexes {
			asks[n].nodes = append(asks[n].nodes, r.spec.Pack.Placement[i].Node)
			r.shard(i)
		}
		helpers[n] = r.helper(part)
	}
	sums := make([][]byte, len(parts))
	failed := make([]map[int]error, len(parts))
	errs := make([]error, len(parts))
	var adding sync.WaitGroup
	for n, part := range parts {
		sums[n] = make([]byte, len(dst))
		adding.Go(func() { failed[n], errs[n] = r.part(ctx, asks[n], sums[n], part.site, helpers[n]) }) // ends with its reads
	}
	adding.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	clear(dst)
	all := map[int]error{}
	for n := range parts {
		for i, err := range failed[n] {
			all[i] = err
		}
		if err := stripe.Add(dst, sums[n]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// part gets the sum of one site's shards: from a node there, when several go into it, else by reading them.
func (r *rebuilding) part(ctx context.Context, q *sumRequest, sum []byte, site place.SiteID, helper *summer) (map[int]error, error) {
	if helper != nil {
		failed, err := helper.ask(ctx, q, sum)
		switch {
		case err == nil && len(failed) == 0:
			r.store.traffic.add(site, r.store.cfg.Site, len(sum))
			return nil, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil && allCorrupt(failed):
			return failed, nil
		case err == nil: // which says nothing of the way from here
			err = errors.New("it cannot read the shards of its neighbours")
		}
		helper.broken = err // one of an older program perhaps: its shards can be read all the same
		r.store.cfg.Log.Debug("no sum of shards from peer", "peer", helper.node, "err", err)
	}
	failed, err := q.add(ctx, &r.store.codec, sum, func(n int) ShardSource { return r.sources[q.read[n]] })
	if err == nil && len(failed) == 0 {
		r.store.traffic.add(site, r.store.cfg.Site, len(q.read)*len(sum))
	}
	return failed, err
}

// allCorrupt reports whether the shards failed for what is on their disks, which is the same for whoever reads them.
func allCorrupt(failed map[int]error) bool {
	for _, err := range failed {
		if !errors.Is(err, shard.ErrCorrupt) {
			return false
		}
	}
	return true
}

// helper returns a node of another site that adds up the shards of part; nil when that would save nothing or nobody there does.
func (r *rebuilding) helper(part siteShards) *summer {
	if part.site == r.store.cfg.Site || len(part.indexes) < 2 {
		return nil
	}
	for _, i := range part.indexes {
		node := r.spec.Pack.Placement[i].Node
		h := r.summers[node]
		if h == nil {
			h = &summer{store: r.store, node: node}
			r.summers[node] = h
		}
		if h.broken == nil {
			return h
		}
	}
	return nil
}

// summer is a node of another site that adds up shards. It belongs to one goroutine at a time.
type summer struct {
	store  *Store
	node   place.NodeID
	stream link.Stream // nil: none yet
	broken error       // why it is not asked any more
}

// ask fills sum, or returns the shards that could not be read there.
func (h *summer) ask(ctx context.Context, q *sumRequest, sum []byte) (failed map[int]error, err error) {
	if h.stream == nil {
		if h.stream, err = h.store.cfg.Mesh.OpenStream(ctx, h.node, link.ClassShard, link.KindShardSum); err != nil {
			return nil, err
		}
	}
	stop := context.AfterFunc(ctx, func() { link.Abort(h.stream) })
	failed, err = h.exchange(q, sum)
	if !stop() || err != nil {
		link.Abort(h.stream)
		h.stream = nil
	}
	return failed, err
}

func (h *summer) exchange(q *sumRequest, sum []byte) (map[int]error, error) {
	if _, err := h.stream.Write(q.encode()); err != nil {
		return nil, fmt.Errorf("ask for a sum of shards: %w", err)
	}
	in := &patient{stream: h.stream, store: h.store, idle: sumIdle}
	var head [2]byte
	if _, err := io.ReadFull(in, head[:1]); err != nil {
		return nil, fmt.Errorf("read sum of shards: %w", err)
	}
	if head[0] == shardOK {
		var check [4]byte
		if _, err := io.ReadFull(in, sum); err != nil {
			return nil, fmt.Errorf("read sum of shards: %w", err)
		}
		if _, err := io.ReadFull(in, check[:]); err != nil {
			return nil, fmt.Errorf("read sum of shards: %w", err)
		}
		if binary.LittleEndian.Uint32(check[:]) != checksum(sum) {
			return nil, errors.New("read sum of shards: checksum of the answer differs")
		}
		return nil, nil
	}
	if _, err := io.ReadFull(in, head[1:]); err != nil {
		return nil, fmt.Errorf("read sum of shards: %w", err)
	}
	failed := map[int]error{}
	for range head[1] {
		var each [2]byte
		if _, err := io.ReadFull(in, each[:]); err != nil {
			return nil, fmt.Errorf("read sum of shards: %w", err)
		}
		if !slices.Contains(q.read, int(each[0])) {
			return nil, errors.New("read sum of shards: the answer names another shard")
		}
		failed[int(each[0])] = shardError(each[1])
	}
	if len(failed) == 0 {
		return nil, errors.New("read sum of shards: refused")
	}
	return failed, nil
}

func (h *summer) close() {
	if h.stream != nil {
		h.stream.Close()
	}
}

// serveShardSum adds up shards of this site until the asker closes the stream.
func (s *Store) serveShardSum(ctx context.Context, st link.Stream) {
	defer st.Close()
	v := &sumServing{store: s, stream: st, sources: map[int]shardCloser{}}
	defer v.forget()
	for ctx.Err() == nil {
		if err := v.next(ctx); err != nil {
			if !errors.Is(err, io.EOF) {
				s.cfg.Log.Debug("shard sum stream ended", "peer", st.Peer().Node, "err", err)
			}
			return
		}
	}
}

// sumServing is one shard sum stream at the node that is asked; it keeps the shards of the last pack open.
type sumServing struct {
	store   *Store
	stream  link.Stream
	pack    shardAddress // without an index
	sources map[int]shardCloser
}

func (v *sumServing) forget() {
	for _, c := range v.sources {
		_ = c.Close() // only read from
	}
	clear(v.sources)
}

func (v *sumServing) next(ctx context.Context) error {
	q, err := readSumRequest(v.stream)
	if err != nil {
		return err
	}
	if pack := (shardAddress{pack: q.at.pack, encode: q.at.encode, generation: q.at.generation}); pack != v.pack {
		v.forget()
		v.pack = pack
	}
	for n, i := range q.read {
		if v.sources[i] == nil {
			at := v.pack
			at.index = i
			v.sources[i] = v.store.sourceOf(q.nodes[n], at)
		}
	}
	room := v.store.codec.slabs.get(1 + q.length + 4)
	defer v.store.codec.slabs.put(room)
	out := *room
	failed, err := q.add(ctx, &v.store.codec, out[1:1+q.length], func(n int) ShardSource { return v.sources[q.read[n]] })
	if err != nil {
		return err
	}
	if len(failed) > 0 {
		out = append(out[:0], shardFailed, byte(len(failed)))
		for i, err := range failed {
			out = append(out, byte(i), shardStatus(err))
		}
	} else {
		out[0] = shardOK
		binary.LittleEndian.PutUint32(out[1+q.length:], checksum(out[1:1+q.length]))
	}
	if err := v.stream.SetWriteDeadline(v.store.cfg.Now().Add(appendIdle)); err != nil {
		return err
	}
	_, err = v.stream.Write(out)
	return err
}
