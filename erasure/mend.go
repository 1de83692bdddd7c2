package erasure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/link"
)

// ReadCell fills dst with the cell that shard i, of data or parity, has in a stripe and returns its length; dst has room for
// CellBytes. Good blocks of the shard itself are used, the others computed from K other shards. Errors: [ErrTooFewShards],
// [ErrRange], those of ctx. What it returns passed the checksums of its sources and is not authenticated: compare the
// shard's root.
func (r *PackReader) ReadCell(ctx context.Context, dst []byte, i int, stripe int64) (int, error) {
	n := 0
	if stripe >= 0 {
		n = r.shape.CellLen(stripe)
	}
	if n == 0 || n > len(dst) || i < 0 || i >= r.shape.Geometry.N() {
		return 0, fmt.Errorf("read cell of shard %d, stripe %d into %d bytes: %w", i, stripe, len(dst), ErrRange)
	}
	f := &fetch{r: r, stripe: stripe, pieces: []*piece{{cell: i, to: n, dst: dst[:n]}}}
	if err := f.run(ctx); err != nil {
		return 0, fmt.Errorf("read cell of shard %d: %w", i, err)
	}
	return n, nil
}

// Mend writes shard index of a pack, which the placement gives to a disk of this node, anew in its place: from the good blocks of the
// damaged file, if there is one, and from the pack's other shards, or from those of other nodes alone where the file was forged. The old
// file stays until the new one was read back and has the root that the catalog keeps. pace, which may be nil, is called before so many
// bytes are written; an error of it ends the attempt. Errors: ErrUnavailable when too few others can be read, [shard.ErrRoot].
func (s *Store) Mend(ctx context.Context, ref PackRef, index int, root [32]byte, pace func(n int64) error) error {
	if pace == nil {
		pace = func(int64) error { return nil }
	}
	d, err := s.writable(ref.Placement[index].Disk)
	if err == nil && s.cfg.Shards != nil {
		err = s.cfg.Shards.Hold(ref.Pack, ref.Encode, index, ref.Generation)
	}
	if err != nil {
		return fmt.Errorf("mend shard %d of pack %s: %w", index, ref.Pack, err)
	}
	h := shard.Header{
		Ring: s.cfg.Ring, Pack: ref.Pack, Encode: ref.Encode, Geometry: ref.Geometry, Index: index,
		CellBytes: ref.CellBytes, BlockBytes: ref.BlockBytes, StreamBytes: ref.StreamBytes,
	}
	// The catalog does not say of which version of the format the shard was. A forged file is good by its own checksums, so it is left out in the end.
	others := s.withoutOwn(ref)
	err = shard.ErrRoot
	for _, try := range []struct {
		from     PackRef
		version1 bool
	}{{ref, false}, {ref, true}, {others, false}, {others, true}} {
		if errors.Is(err, shard.ErrRoot) {
			h.Version1 = try.version1
			err = s.mend(ctx, try.from, nil, d, h, root, pace)
		}
	}
	if err != nil {
		return fmt.Errorf("mend shard %d of pack %s: %w", index, ref.Pack, s.packError(err))
	}
	return nil
}

// withoutOwn returns ref without the shards of this node.
func (s *Store) withoutOwn(ref PackRef) PackRef {
	away := ref.Away
	ref.Away = func(id place.NodeID) bool { return id == s.cfg.Self || away != nil && away(id) }
	return ref
}

func (s *Store) mend(ctx context.Context, ref PackRef, fallback Fallback, d *disk, h shard.Header, root [32]byte, pace func(n int64) error) error {
	from, err := s.openSealed(ctx, ref, fallback, link.ClassShard, nil)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := d.replace(h, root)
	if err != nil {
		return err
	}
	defer to.Abort()
	cell := make([]byte, h.CellBytes)
	for stripe := range h.Shape().Stripes() {
		n, err := from.reader.ReadCell(ctx, cell, h.Index, stripe)
		if err != nil {
			return err
		}
		if err := pace(int64(n)); err != nil {
			return err
		}
		if err := to.WriteCell(ctx, cell[:n]); err != nil {
			return err
		}
	}
	_, err = to.Commit(ctx, h.StreamBytes)
	return err
}

// CheckShard reads the whole of a shard on the disk of this node that the placement names and compares its root. pace is called before so many bytes more are read; an
// error of it ends the check. It returns how many blocks are bad, 0 with an error for which [IsDamage] holds when the shard is
// missing or bad as a whole.
func (s *Store) CheckShard(ctx context.Context, ref PackRef, index int, root [32]byte, pace func(n int64) error) (bad int, err error) {
	if s.cfg.Shards != nil {
		if err := s.cfg.Shards.Check(ref.Pack, ref.Encode, index, ref.Generation); err != nil {
			return 0, err
		}
	}
	d, err := s.disk(ref.Placement[index].Disk)
	if err != nil {
		return 0, err
	}
	r, err := s.openOn(d, ref.Pack, ref.Encode, index)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	got, err := r.VerifyPaced(ctx, func(n int64) error {
		if pace != nil {
			if err := pace(n); err != nil {
				return err
			}
		}
		return d.order.Yield(ctx)
	})
	err = d.read(err)
	switch {
	case errors.Is(err, shard.ErrCorrupt):
		blocks, serr := r.Scrub(ctx)
		return len(blocks), errors.Join(err, serr)
	case err != nil:
		return 0, err
	case got != root:
		return 0, fmt.Errorf("shard %d of pack %s: %w", index, ref.Pack, ErrRootMismatch)
	}
	return 0, nil
}

// ShardFile gives the whole file of a shard of this node, as it lies on the disk, to take.
func (s *Store) ShardFile(ref PackRef, index int, take func(r io.Reader, size int64) error) (err error) {
	r, err := s.openShard(shardAddress{ref.Pack, ref.Encode, index, ref.Generation}, ref.Placement[index].Disk)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	return take(r.File())
}

// HasShard reports whether a disk of this node has a file of that shard, without looking into it.
func (s *Store) HasShard(id place.DiskID, encode place.EncodeID, index int) (bool, error) {
	d, err := s.disk(id)
	if err != nil {
		return false, err
	}
	has, err := shard.Exists(d.fs, d.shards, encode, index)
	return has, d.read(err)
}

// IsDamage reports whether err, of a read of a shard of this node, says that the shard has to be mended.
func IsDamage(err error) bool {
	return errors.Is(err, shard.ErrCorrupt) || errors.Is(err, shard.ErrNotFound) || errors.Is(err, ErrRootMismatch) || errors.Is(err, syscall.EIO)
}

// IsMissing reports whether err says that there is no file of a shard.
func IsMissing(err error) bool { return errors.Is(err, shard.ErrNotFound) }

// noteDamage tells the owner of the store about a shard here that a reader came upon.
func (s *Store) noteDamage(at shardAddress, err error) {
	if IsDamage(err) {
		s.cfg.Damaged(at.pack, at.index)
	}
}

// ShardFile names a shard and the disk of this node that has it.
type ShardFile struct {
	shard.Name
	Disk place.DiskID
}

// IsolatedShard is a file in quarantine and the disk of this node that has it.
type IsolatedShard struct {
	shard.Isolated
	disk *disk
}

// Shards lists the shards here whose encode's ID begins with the byte first, on all disks that have not failed.
func (s *Store) Shards(first byte) (files []ShardFile, err error) {
	for _, d := range s.all() {
		if d.usable() != nil {
			continue
		}
		names, err := shard.Names(d.fs, d.shards, first)
		if d.read(err) != nil {
			return nil, err
		}
		for _, n := range names {
			files = append(files, ShardFile{n, d.id})
		}
	}
	return files, nil
}

// Quarantine puts a shard of this node where no reader finds it; why is one word.
func (s *Store) Quarantine(f ShardFile, why string) error {
	d, err := s.writable(f.Disk)
	if err != nil {
		return err
	}
	return d.change(func() error { return shard.Quarantine(d.fs, d.shards, f.Encode, f.Index, s.cfg.Now(), why) })
}

// Quarantined lists what is in quarantine, the oldest first.
func (s *Store) Quarantined() (all []IsolatedShard, err error) {
	for _, d := range s.all() {
		if d.usable() != nil {
			continue
		}
		kept, err := shard.Quarantined(d.fs, d.shards)
		if d.read(err) != nil {
			return nil, err
		}
		for _, k := range kept {
			all = append(all, IsolatedShard{k, d})
		}
	}
	slices.SortStableFunc(all, func(a, b IsolatedShard) int { return a.At.Compare(b.At) })
	return all, nil
}

// PutBack takes a shard out of quarantine. [shard.ErrExists] when there is one in its place.
func (s *Store) PutBack(i IsolatedShard) error {
	return i.disk.change(func() error { return shard.PutBack(i.disk.fs, i.disk.shards, i.Isolated) })
}

// Discard deletes a shard in quarantine.
func (s *Store) Discard(i IsolatedShard) error {
	return i.disk.change(func() error { return shard.Discard(i.disk.fs, i.disk.shards, i.Isolated) })
}
