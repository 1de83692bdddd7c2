package erasure

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/link"
)

// The shard write stream (kind KindShardWrite), little-endian. The sealer sends
//
//	version u8 = 1, pack 16, encode 16, k u8, m u8, index u8, zero u8, cell bytes u32, block bytes u32, generation u64
//	version 2 (for another disk than the holder's first): the same, then disk 16
//	frame*: op u8 (1 cell, 2 commit), length u32, payload (a cell; for commit the stream's bytes u64)
//
// and the holder answers the commit, after fsync and reading the file again, with status u8 (0 = durable),
// length u16, and the root (32 bytes) or a text. A stream that ends before its commit leaves nothing.
// cut.go describes the frames that can replace the cells.
//
// The shard read stream (kind KindShardRead) carries any number of requests
//
//	version u8 = 1, pack 16, encode 16, index u8, flags u8, generation u64, offset u64, length u32
//
// each answered with status u8 (0 = ok, 1 not found, 2 corrupt, 3 failed, 4 stale generation) and, when
// ok, the payload followed by its CRC32C u32. Flag 1 says that the reader does not look at that, so it may be zero;
// holders ignore flags that they do not know. From edition 7 on, a request of version 2 ends with the disk 16 that
// the catalog lists for the shard.
const (
	shardVersion     = 1
	shardVersionDisk = 2
	shardWriteHead   = 1 + 16 + 16 + 4 + 4 + 4 + 8
	shardReadRequest = 1 + 16 + 16 + 2 + 8 + 8 + 4

	opCell        = 1
	opShardCommit = 2

	flagNoChecksum = 1

	shardOK       = 0
	shardNotFound = 1
	shardCorrupt  = 2
	shardFailed   = 3
	shardStale    = 4

	// shardReadMax bounds one read request; readers split longer ranges.
	shardReadMax = 8 << 20
	// shardStreamsMax bounds the idle read streams of one source.
	shardStreamsMax = 8
)

// shardAddress names one shard and the placement generation it is wanted for.
type shardAddress struct {
	pack       place.PackID
	encode     place.EncodeID
	index      int
	generation uint64
}

// newLocalSink begins a shard file on a disk here, once its placement generation is on record.
func (s *Store) newLocalSink(id place.DiskID, h shard.Header, generation uint64) (sink ShardSink, err error) {
	d, err := s.taking(id)
	if err != nil {
		return nil, err
	}
	allowed, err := d.allow()
	if err != nil {
		return nil, err
	}
	at := shardAddress{pack: h.Pack, encode: h.Encode, index: h.Index} // of any generation
	if !s.make(at, true) {
		return nil, ErrBeingMade
	}
	defer func() {
		if err != nil {
			s.make(at, false)
		}
	}()
	if s.cfg.Shards != nil {
		if err := s.cfg.Shards.Hold(h.Pack, h.Encode, h.Index, generation); err != nil {
			return nil, err
		}
	}
	if sink, err = d.begin(h, func() (ShardSink, error) { return LocalSink(d.fs, d.shards, h) }); err != nil {
		return nil, err
	}
	return &madeSink{ShardSink: sink, store: s, at: at, allowed: allowed}, nil
}

// madeSink is the sink of a shard that is noted as being made until it ends.
type madeSink struct {
	ShardSink
	store *Store
	at    shardAddress
	over  bool

	allowed *allowance
}

func (m *madeSink) WriteCell(ctx context.Context, cell []byte) error {
	if err := m.allowed.take(int64(len(cell))); err != nil {
		return err
	}
	return m.ShardSink.WriteCell(ctx, cell)
}

func (m *madeSink) Commit(ctx context.Context, streamBytes int64) (shard.Root, error) {
	defer m.end()
	return m.ShardSink.Commit(ctx, streamBytes)
}

func (m *madeSink) Abort() {
	defer m.end()
	m.ShardSink.Abort()
}

// end does nothing the second time: another call may be at work on the shard by then.
func (m *madeSink) end() {
	if !m.over {
		m.over = true
		m.allowed.end()
		m.store.make(m.at, false)
	}
}

// remoteSink writes a shard file at another node.
type remoteSink struct {
	store  *Store
	stream link.Stream
	stop   func() bool
	sent   int64 // bytes of cells
}

func (s *Store) newRemoteSink(ctx context.Context, slot place.Slot, h shard.Header, generation uint64) (*remoteSink, error) {
	node := slot.Node
	st, err := s.cfg.Mesh.OpenStream(ctx, node, link.ClassShard, link.KindShardWrite)
	if err != nil {
		return nil, err
	}
	head := make([]byte, 0, shardWriteHead)
	head = append(head, shardVersion)
	further := s.isFurther(slot)
	if further {
		head[0] = shardVersionDisk
	}
	head = append(head, h.Pack[:]...)
	head = append(head, h.Encode[:]...)
	head = append(head, byte(h.Geometry.K), byte(h.Geometry.M), byte(h.Index), 0)
	head = binary.LittleEndian.AppendUint32(head, uint32(h.CellBytes))
	head = binary.LittleEndian.AppendUint32(head, uint32(h.BlockBytes))
	head = binary.LittleEndian.AppendUint64(head, generation)
	if further {
		head = append(head, slot.Disk[:]...)
	}
	if _, err := st.Write(head); err != nil {
		link.Abort(st)
		return nil, fmt.Errorf("open shard at %s: %w", node, err)
	}
	return &remoteSink{store: s, stream: st, stop: context.AfterFunc(ctx, func() { link.Abort(st) })}, nil
}

// isFurther reports whether a slot is on another disk than the first one of its node.
func (s *Store) isFurther(slot place.Slot) bool {
	return slices.ContainsFunc(s.cfg.Topology(), func(n place.Node) bool { return n.ID == slot.Node && n.Disk != slot.Disk })
}

func (r *remoteSink) frame(op byte, payload []byte) error {
	if err := r.stream.SetWriteDeadline(r.store.cfg.Now().Add(appendIdle)); err != nil {
		return err
	}
	return writeFrame(r.stream, op, payload)
}

func (r *remoteSink) WriteCell(_ context.Context, cell []byte) error {
	r.sent += int64(len(cell))
	return r.frame(opCell, cell)
}

func (r *remoteSink) Commit(_ context.Context, streamBytes int64) (shard.Root, error) {
	var root shard.Root
	if err := r.frame(opShardCommit, binary.LittleEndian.AppendUint64(nil, uint64(streamBytes))); err != nil {
		return root, err
	}
	if err := r.stream.SetReadDeadline(r.store.cfg.Now().Add(commitMax(r.sent))); err != nil {
		return root, err
	}
	var head [3]byte
	if _, err := io.ReadFull(r.stream, head[:]); err != nil {
		return root, fmt.Errorf("read holder's answer: %w", err)
	}
	text := make([]byte, min(int(binary.LittleEndian.Uint16(head[1:])), remoteTextMax))
	if _, err := io.ReadFull(r.stream, text); err != nil {
		return root, fmt.Errorf("read holder's answer: %w", err)
	}
	if head[0] != shardOK || len(text) != len(root) {
		return root, fmt.Errorf("holder refused (status %d): %s", head[0], text)
	}
	r.stop()
	copy(root[:], text)
	return root, r.stream.Close()
}

func (r *remoteSink) Abort() {
	r.stop()
	link.Abort(r.stream)
}

// serveShardWrite is the holder's side of a shard write stream.
func (s *Store) serveShardWrite(ctx context.Context, st link.Stream) {
	defer st.Close()
	root, err := s.receiveShard(ctx, st)
	answer := append([]byte{shardOK, 0, 0}, root[:]...)
	if err != nil {
		s.cfg.Log.Warn("shard from peer refused", "peer", st.Peer().Node, "err", err)
		text := err.Error()
		answer = append([]byte{shardFailed, 0, 0}, text[:min(len(text), remoteTextMax)]...)
	}
	binary.LittleEndian.PutUint16(answer[1:], uint16(len(answer)-3))
	if _, err := st.Write(answer); err != nil {
		s.cfg.Log.Debug("shard answer not delivered", "peer", st.Peer().Node, "err", err)
	}
}

func (s *Store) receiveShard(ctx context.Context, st link.Stream) (root shard.Root, err error) {
	idle := appendIdle
	if flow.ClassOf(ctx) > flow.Person {
		idle = yieldingIdle
	}
	r := bufio.NewReaderSize(&patient{stream: st, store: s, idle: idle}, frameHeadBuffer)
	var head [shardWriteHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return root, fmt.Errorf("read shard header: %w", err)
	}
	var disk place.DiskID
	switch head[0] {
	case shardVersion:
	case shardVersionDisk:
		if _, err := io.ReadFull(r, disk[:]); err != nil {
			return root, fmt.Errorf("read shard header: %w", err)
		}
	default:
		return root, fmt.Errorf("shard write version %d", head[0])
	}
	h := shard.Header{
		Ring: s.cfg.Ring, Pack: place.PackID(head[1:17]), Encode: place.EncodeID(head[17:33]),
		Geometry: place.Geometry{K: int(head[33]), M: int(head[34])}, Index: int(head[35]),
		CellBytes:  int(binary.LittleEndian.Uint32(head[37:])),
		BlockBytes: int(binary.LittleEndian.Uint32(head[41:])),
	}
	sink, err := s.newLocalSink(disk, h, binary.LittleEndian.Uint64(head[45:]))
	if err != nil {
		return root, err
	}
	defer func() {
		if err != nil {
			sink.Abort()
		}
	}()
	room := s.codec.slabs.get(min(h.CellBytes, shard.CellBytesMax))
	defer s.codec.slabs.put(room)
	for first := true; ; first = false {
		var frame [5]byte
		if _, err := io.ReadFull(r, frame[:]); err != nil {
			return root, fmt.Errorf("read shard: %w", err)
		}
		length := int(binary.LittleEndian.Uint32(frame[1:]))
		switch {
		case frame[0] == opCell && length <= len(*room):
			cell := (*room)[:length]
			if _, err := io.ReadFull(r, cell); err != nil {
				return root, fmt.Errorf("read shard: %w", err)
			}
			if err := sink.WriteCell(ctx, cell); err != nil {
				return root, err
			}
		case frame[0] == opCutBegin && length == len(PackKey{}) && first:
			return cutShard(ctx, s.journal, &s.codec, h, r, sink)
		case frame[0] == opShardCommit && length == 8:
			var size [8]byte
			if _, err := io.ReadFull(r, size[:]); err != nil {
				return root, fmt.Errorf("read shard: %w", err)
			}
			return sink.Commit(ctx, int64(binary.LittleEndian.Uint64(size[:])))
		default:
			return root, fmt.Errorf("shard write: malformed frame")
		}
	}
}

// ownSource reads a shard file here; it opens the file at the first read.
type ownSource struct {
	store *Store
	at    shardAddress
	disk  place.DiskID // where the shard is likely to be, or zero

	mu     sync.Mutex
	reader *heldShard
}

func (o *ownSource) open() (*heldShard, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.reader == nil {
		r, err := o.store.openShard(o.at, o.disk)
		if err != nil {
			return nil, err
		}
		o.reader = r
	}
	return o.reader, nil
}

func (o *ownSource) ReadShard(ctx context.Context, dst []byte, off int64) error {
	r, err := o.open()
	if err == nil {
		err = r.ReadShard(ctx, dst, off)
	}
	o.store.noteDamage(o.at, err)
	return err
}

func (o *ownSource) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.reader == nil {
		return nil
	}
	return o.reader.Close()
}

func (s *Store) openShard(at shardAddress, likely place.DiskID) (*heldShard, error) {
	if s.cfg.Shards != nil {
		if err := s.cfg.Shards.Check(at.pack, at.encode, at.index, at.generation); err != nil {
			return nil, err
		}
	}
	return s.openAny(at.pack, at.encode, at.index, likely)
}

// remoteSource reads a shard file at another node over a few streams that it keeps.
type remoteSource struct {
	store *Store
	node  place.NodeID
	at    shardAddress
	disk  place.DiskID // where the shard is likely to be, or zero
	class link.Class   // ClassBulk for a reader, ClassShard for repair
	flags byte         // flagNoChecksum where tags or a shard's root cover what is read

	mu     sync.Mutex
	idle   []link.Stream
	closed bool
}

func (r *remoteSource) ReadShard(ctx context.Context, dst []byte, off int64) error {
	for len(dst) > shardReadMax {
		if err := r.read(ctx, dst[:shardReadMax], off); err != nil {
			return err
		}
		dst, off = dst[shardReadMax:], off+shardReadMax
	}
	return r.read(ctx, dst, off)
}

// read reads once more, on a stream of its own, when the connection was lost: the holder may have been started
// again a moment ago, and a whole site may have been.
func (r *remoteSource) read(ctx context.Context, dst []byte, off int64) error {
	return r.streamShard(ctx, dst, off, func(int) {})
}

// streamShard is ReadShard of at most shardReadMax bytes. The bytes that it reports never change again.
func (r *remoteSource) streamShard(ctx context.Context, dst []byte, off int64, arrived func(n int)) error {
	done := 0
	for isFirst := true; ; isFirst = false {
		before := done
		err := r.ask(ctx, dst[done:], off+int64(done), func(n int) {
			done = before + n
			arrived(done)
		})
		if !isFirst || !errors.Is(err, link.ErrLost) || ctx.Err() != nil {
			return err
		}
		if r.forget(); r.flags&flagNoChecksum == 0 { // the checksum has not covered them
			done = 0
		}
	}
}

func (r *remoteSource) ask(ctx context.Context, dst []byte, off int64, arrived func(n int)) error {
	st, err := r.take(ctx)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { link.Abort(st) })
	flow.Bind(ctx, st)
	err = r.exchange(st, dst, off, arrived)
	if !stop() || err != nil && !errors.Is(err, shard.ErrCorrupt) && !errors.Is(err, shard.ErrNotFound) {
		link.Abort(st)
		return err
	}
	r.keep(st)
	return err
}

func (r *remoteSource) exchange(st link.Stream, dst []byte, off int64, arrived func(n int)) error {
	request := make([]byte, 0, shardReadRequest+len(r.disk))
	request = append(request, shardVersion)
	request = append(request, r.at.pack[:]...)
	request = append(request, r.at.encode[:]...)
	request = append(request, byte(r.at.index), r.flags)
	request = binary.LittleEndian.AppendUint64(request, r.at.generation)
	request = binary.LittleEndian.AppendUint64(request, uint64(off))
	request = binary.LittleEndian.AppendUint32(request, uint32(len(dst)))
	if !r.disk.IsZero() && r.store.cfg.PeersReport() {
		request[0], request = shardVersionDisk, append(request, r.disk[:]...)
	}
	if _, err := st.Write(request); err != nil {
		return fmt.Errorf("ask for shard: %w", err)
	}
	in := &patient{stream: st, store: r.store, idle: readIdle}
	var status [1]byte
	if _, err := io.ReadFull(in, status[:]); err != nil {
		return fmt.Errorf("read shard: %w", err)
	}
	if status[0] != shardOK {
		return shardError(status[0])
	}
	for done := 0; done < len(dst); {
		n, err := io.ReadAtLeast(in, dst[done:], 1)
		if err != nil {
			return fmt.Errorf("read shard: %w", err)
		}
		done += n
		arrived(done)
	}
	var sum [4]byte
	if _, err := io.ReadFull(in, sum[:]); err != nil {
		return fmt.Errorf("read shard: %w", err)
	}
	if r.flags&flagNoChecksum == 0 && binary.LittleEndian.Uint32(sum[:]) != checksum(dst) {
		return errors.New("read shard: checksum of the answer differs")
	}
	return nil
}

func (r *remoteSource) take(ctx context.Context) (link.Stream, error) {
	r.mu.Lock()
	if n := len(r.idle); n > 0 {
		st := r.idle[n-1]
		r.idle = r.idle[:n-1]
		r.mu.Unlock()
		return st, nil
	}
	r.mu.Unlock()
	return r.store.cfg.Mesh.OpenStream(ctx, r.node, r.class, link.KindShardRead)
}

func (r *remoteSource) keep(st link.Stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || len(r.idle) >= shardStreamsMax {
		st.Close()
		return
	}
	r.idle = append(r.idle, st)
}

// forget drops the streams that were kept.
func (r *remoteSource) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, st := range r.idle {
		st.Close()
	}
	r.idle = nil
}

func (r *remoteSource) Close() error {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.forget()
	return nil
}

// serveShardRead answers read requests until the reader closes the stream.
func (s *Store) serveShardRead(ctx context.Context, st link.Stream) {
	defer st.Close()
	serving := &shardServing{store: s, stream: st}
	defer serving.close()
	for ctx.Err() == nil {
		if err := serving.next(ctx); err != nil {
			if !errors.Is(err, io.EOF) {
				s.cfg.Log.Debug("shard read stream ended", "peer", st.Peer().Node, "err", err)
			}
			return
		}
	}
}

// shardServing is one shard read stream at the holder; it keeps the last shard open.
type shardServing struct {
	store  *Store
	stream link.Stream
	at     shardAddress
	reader *heldShard
}

func (v *shardServing) close() {
	if v.reader != nil {
		v.reader.Close()
		v.reader = nil
	}
}

func (v *shardServing) next(ctx context.Context) error {
	var request [shardReadRequest]byte
	if _, err := io.ReadFull(v.stream, request[:]); err != nil {
		return err
	}
	at := shardAddress{
		pack: place.PackID(request[1:17]), encode: place.EncodeID(request[17:33]), index: int(request[33]),
		generation: binary.LittleEndian.Uint64(request[35:]),
	}
	off := int64(binary.LittleEndian.Uint64(request[43:]))
	length := int(binary.LittleEndian.Uint32(request[51:]))
	var disk place.DiskID
	if request[0] == shardVersionDisk {
		if _, err := io.ReadFull(v.stream, disk[:]); err != nil {
			return err
		}
	}
	if request[0] != shardVersion && request[0] != shardVersionDisk || length > shardReadMax || off < 0 {
		return errors.New("shard read: malformed request")
	}
	if v.reader == nil || v.at != at {
		v.close()
		r, err := v.store.openShard(at, disk)
		if err != nil {
			v.store.noteDamage(at, err)
			return v.answer(shardStatus(err))
		}
		v.reader, v.at = r, at
	}
	slab := v.store.codec.slabs.get(length + 4)
	defer v.store.codec.slabs.put(slab)
	payload := (*slab)[:length]
	if err := v.reader.ReadShard(ctx, payload, off); err != nil {
		if ctx.Err() != nil {
			return err
		}
		v.store.cfg.Log.Error("shard cannot be read", "pack", at.pack, "shard", at.index, "err", err)
		v.store.noteDamage(at, err)
		v.close()
		return v.answer(shardStatus(err))
	}
	var sum uint32
	if request[34]&flagNoChecksum == 0 {
		sum = checksum(payload)
	}
	return v.write(shardOK, binary.LittleEndian.AppendUint32(payload, sum))
}

func (v *shardServing) answer(status byte) error { return v.write(status, nil) }

func (v *shardServing) write(status byte, b []byte) error {
	if err := v.stream.SetWriteDeadline(v.store.cfg.Now().Add(appendIdle)); err != nil {
		return err
	}
	return link.WriteParts(v.stream, []byte{status}, b)
}

// shardStatus and shardError turn errors into statuses and back.
func shardStatus(err error) byte {
	switch {
	case errors.Is(err, shard.ErrNotFound):
		return shardNotFound
	case errors.Is(err, shard.ErrCorrupt):
		return shardCorrupt
	default:
		return shardFailed
	}
}

func shardError(status byte) error {
	switch status {
	case shardNotFound:
		return shard.ErrNotFound
	case shardCorrupt:
		return shard.ErrCorrupt
	}
	return fmt.Errorf("read shard: holder's status %d", status)
}
