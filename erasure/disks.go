package erasure

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/direct"
	"osteon/erasure/flow"
	"osteon/erasure/internal/shelf"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/room"
	"osteon/erasure/shard"
	"osteon/raft/vault"
)

// A node has shards on its first disk, beside the journal, and on as many others as it was given. The placement of a pack says to
// which one a shard is written; readers find it on whichever has it, so that it can be moved between them at any time.

var (
	// ErrNoDisk: the store has no disk of that ID.
	ErrNoDisk = errors.New("no such disk here")
	// ErrDiskFailed: nothing is written to the disk any more; what can still be read from it is read.
	ErrDiskFailed = errors.New("the disk has failed")
	// ErrDiskGone: the disk is not mounted any more.
	ErrDiskGone = errors.New("its volume is no longer mounted")
	// ErrDiskLeaves: the disk is being emptied and takes nothing new.
	ErrDiskLeaves = errors.New("the disk is being emptied")

	errDiskSilent = errors.New("it does not answer")
)

// Disk is a directory on a further disk of the node, for shards alone.
type Disk struct {
	ID place.DiskID
	// Dir has shards/, as Config.Dir has.
	Dir string
	// Mark is the path of a small file that is there, as it is now, as long as the disk is mounted: another disk has another one.
	Mark string
}

// DiskStatus tells how a disk is.
type DiskStatus struct {
	ID          place.DiskID
	Free, Total int64 // bytes; 0 when the file system does not say
	Room        int64 // for new shards, as room.Disk.ForShards gives it
	Errors      int64 // of the device, since the disk was opened
	Failed      error // what ended its use; nil: it is in use
}

// disk is one directory with shards. It is safe for concurrent use.
type disk struct {
	id     place.DiskID
	fs     vfs.FS  // of a disk beside the first one: a boundedFS
	shards string  // directory
	sweeps *sweeps // of the store
	mark   string  // empty: the first disk, which fails with its journal
	marked []byte  // what that file says
	free   func() (free, total int64, err error)
	failed func(place.DiskID, error)

	buffers sync.Pool // *[]byte of a boundedFile

	journal *journal.Journal // nil unless it is the first disk
	log     *slog.Logger     // set together with journal
	cached  *shelf.Shelf     // the same
	claimed atomic.Int64     // by the shards that are being rebuilt
	lent    atomic.Int64     // see room.Disk.Lent

	order  flow.Disk
	space  space
	errors atomic.Int64
	fault  atomic.Pointer[error] // the first cause
	silent atomic.Bool           // it stopped to answer: not even reads are tried
	leaves atomic.Bool           // takes nothing new
}

// ask has a disk beside the first one do something and gives up on the disk when that takes longer than patience: a drive that hangs blocks whoever
// asks it, for ever. What do uses belongs to it from then on. The node looks after its first disk itself.
func ask[T any](d *disk, patience time.Duration, do func() (T, error)) (T, error) {
	if d.mark == "" {
		return do()
	}
	var none T
	if d.silent.Load() {
		return none, d.fail(*d.fault.Load())
	}
	type answer struct {
		value T
		err   error
	}
	answers := make(chan answer, 1)
	go func() { // ends when the disk answers, at the latest with the process
		value, err := do()
		answers <- answer{value, err}
	}()
	late := time.NewTimer(patience)
	defer late.Stop()
	select {
	case a := <-answers:
		return a.value, a.err
	case <-late.C:
		err := d.fail(fmt.Errorf("%w for %s", errDiskSilent, patience))
		d.silent.Store(true) // after the cause, which others tell then
		return none, err
	}
}

// boundedFS asks a disk beside the first one for whatever is read, so that no reader waits for ever. Who changes something asks for the whole change.
type boundedFS struct {
	vfs.FS
	disk *disk
}

// Open is that of a vfs.FS.
func (b boundedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := ask(b.disk, diskAnswerMax, func() (vfs.File, error) { return b.FS.Open(name, opts...) })
	if err != nil {
		return nil, err
	}
	return &boundedFile{File: f, disk: b.disk}, nil
}

// Stat is that of a vfs.FS.
func (b boundedFS) Stat(name string) (vfs.FileInfo, error) {
	return ask(b.disk, diskAnswerMax, func() (vfs.FileInfo, error) { return b.FS.Stat(name) })
}

// List is that of a vfs.FS.
func (b boundedFS) List(dir string) ([]string, error) {
	return ask(b.disk, diskAnswerMax, func() ([]string, error) { return b.FS.List(dir) })
}

// GetDiskUsage is that of a vfs.FS.
func (b boundedFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	return ask(b.disk, diskAnswerMax, func() (vfs.DiskUsage, error) { return b.FS.GetDiskUsage(path) })
}

type boundedFile struct {
	vfs.File
	disk *disk

	reading sync.RWMutex // held shared over reads of the disk, given up or not
}

// ReadAt is that of an io.ReaderAt.
func (f *boundedFile) ReadAt(p []byte, off int64) (int, error) {
	own, _ := f.disk.buffers.Get().(*[]byte)
	if own == nil || len(*own) < len(p) {
		b := direct.Alloc(len(p)) // the file may be read past the page cache
		own = &b
	}
	type filled struct {
		buffer *[]byte // nil: it belongs to the disk, which has not answered
		n      int
	}
	got, err := ask(f.disk, diskDataMax, func() (filled, error) {
		f.reading.RLock()
		defer f.reading.RUnlock()
		n, err := f.File.ReadAt((*own)[:len(p)], off)
		return filled{own, n}, err
	})
	if got.buffer != nil {
		copy(p, (*own)[:got.n])
		f.disk.buffers.Put(own)
	}
	return got.n, err
}

// Close does not wait for a disk that does not answer.
func (f *boundedFile) Close() error {
	if !f.disk.silent.Load() {
		return f.File.Close()
	}
	go func() { // ends when the disk answers, at the latest with the process
		f.reading.Lock()
		defer f.reading.Unlock()
		_ = f.File.Close() // only read from
	}()
	return nil
}

// space remembers how much room a disk had.
type space struct {
	mu sync.Mutex // held over the question, which does not wait for writes

	asked time.Time
	err   error
}

// room returns journal.ErrFull when the disk has less than its reserve free, which seals, the catalog and
// the log need. A nil answer is a second old at most. An error is fresh, because eviction may end it.
func (d *disk) room(now time.Time) error {
	d.space.mu.Lock()
	defer d.space.mu.Unlock()
	if age := now.Sub(d.space.asked); age >= 0 && age < freeAskEvery && !d.space.asked.IsZero() && d.space.err == nil {
		return nil
	}
	d.space.asked, d.space.err = now, nil
	free, total, err := d.free()
	if err == nil && !plant.Is(plant.FullDiskIgnored) && !(room.Disk{Free: free, Total: total, Lent: d.lent.Load()}).TakesImages() {
		d.space.err = fmt.Errorf("%w: less than %d %% of the disk is free", journal.ErrFull, room.CatalogPercent)
	}
	return d.space.err
}

// usable returns nil while the disk may be written to. The path of one that was unmounted leads to another disk, which must not
// fill with its shards: that is a failure too, and so is another disk of the node in its place.
func (d *disk) usable() error {
	if fault := d.fault.Load(); fault != nil {
		return d.fail(*fault)
	}
	if d.mark == "" {
		return nil
	}
	marked, err := d.readMark()
	switch {
	case vault.Exhausted(err): // what needs a descriptor of its own fails by itself
		return nil
	case errors.Is(err, fs.ErrNotExist):
		err = fmt.Errorf("%w: %w", ErrDiskGone, err)
	case err == nil && !bytes.Equal(marked, d.marked):
		err = fmt.Errorf("%w: another disk is mounted in its place", ErrDiskGone)
	}
	if err != nil {
		return d.fail(err)
	}
	return nil
}

func (d *disk) readMark() ([]byte, error) {
	f, err := d.fs.Open(d.mark)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(f, diskMarkMax))
	return b, errors.Join(err, f.Close())
}

// fail fences the disk. The first cause counts.
func (d *disk) fail(cause error) error {
	if d.fault.CompareAndSwap(nil, &cause) {
		d.failed(d.id, cause)
	}
	return fmt.Errorf("disk %s: %w: %w", d.id, ErrDiskFailed, *d.fault.Load())
}

// wrote passes on the outcome of a write or fsync. After an error of the device nobody knows what is on it, so the disk is fenced; the first one is
// not, since the journal looks after itself and each shard was read back.
func (d *disk) wrote(err error) error {
	if d.read(err) != nil && deviceError(err) && d.mark != "" {
		return d.fail(err)
	}
	return err
}

// change has the disk do something for which nobody needs an answer.
func (d *disk) change(do func() error) error {
	_, err := ask(d, diskDataMax, func() (struct{}, error) { return struct{}{}, do() })
	return d.wrote(err)
}

// read passes on the outcome of a read and counts errors of the device.
func (d *disk) read(err error) error {
	if deviceError(err) {
		d.errors.Add(1)
	}
	return err
}

// deviceError reports whether err tells of a disk that is broken, gone or was made read-only by the kernel, rather than of a full one or of a bug.
func deviceError(err error) bool {
	for _, e := range []syscall.Errno{syscall.EIO, syscall.EROFS, syscall.ENODEV, syscall.ENXIO, syscall.ESTALE, euclean} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// euclean is what ext4 and XFS answer when their own structures are damaged.
const euclean = syscall.Errno(117)

// all returns the disks, the first one first.
func (s *Store) all() []*disk { return *s.disks.Load() }

func (s *Store) home() *disk { return s.all()[0] }

// disk returns a disk by its ID; none means the first one, as older programs do.
func (s *Store) disk(id place.DiskID) (*disk, error) {
	for _, d := range s.all() {
		if d.id == id || id.IsZero() {
			return d, nil
		}
	}
	return nil, fmt.Errorf("disk %s: %w", id, ErrNoDisk)
}

// writable returns a disk by its ID, if it may be written to.
func (s *Store) writable(id place.DiskID) (*disk, error) {
	d, err := s.disk(id)
	if err == nil {
		err = d.usable()
	}
	return d, err
}

// taking returns a disk by its ID, if it takes new shards.
func (s *Store) taking(id place.DiskID) (*disk, error) {
	d, err := s.writable(id)
	if err == nil && d.leaves.Load() {
		err = fmt.Errorf("disk %s: %w", d.id, ErrDiskLeaves)
	}
	return d, err
}

// HasDisk reports whether a disk is looked at for shards, be it a failed one.
func (s *Store) HasDisk(id place.DiskID) bool {
	_, err := s.disk(id)
	return err == nil
}

// Empty says whether a disk takes no new shards from now on, because it is to be emptied. The first disk always does.
func (s *Store) Empty(id place.DiskID, leaves bool) {
	if d, err := s.disk(id); err == nil && d.mark != "" {
		d.leaves.Store(leaves)
	}
}

// AddDisk begins to use a disk. What a crash left unfinished on it is removed by and by; shards that are there already are found from now on.
func (s *Store) AddDisk(a Disk) error {
	d := &disk{id: a.ID, shards: s.cfg.FS.PathJoin(a.Dir, "shards"), mark: a.Mark, failed: s.cfg.DiskFailed, sweeps: s.sweeps}
	d.fs = boundedFS{s.cfg.FS, d}
	d.free = func() (int64, int64, error) { return Space(d.fs, a.Dir) }
	var err error
	if d.marked, err = d.readMark(); err != nil {
		return fmt.Errorf("use disk %s: %w", a.ID, err)
	}
	if err := d.change(func() error { return vault.MakeDir(s.cfg.FS, d.shards) }); err != nil {
		return fmt.Errorf("use disk %s: %w", a.ID, err)
	}
	s.sweep(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(slices.Clone(s.all()), func(o *disk) bool { return o.id == a.ID })
	disks := append(others, d)
	s.disks.Store(&disks)
	return nil
}

// FailDisk fences a disk: nothing is written to it any more, until it is added again. cause is for people. A disk that is not here is fine.
func (s *Store) FailDisk(id place.DiskID, cause error) {
	if d, err := s.disk(id); err == nil && d.mark != "" {
		_ = d.fail(cause) // which returns what it was given
	}
}

// DropDisk ends the use of a disk, for reads too.
func (s *Store) DropDisk(id place.DiskID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(s.all()), func(d *disk) bool { return d.id == id && d.mark != "" })
	s.disks.Store(&left)
}

// Disks tells how the disks are, the first one first. It looks whether those in use are still there.
func (s *Store) Disks() (list []DiskStatus) {
	for _, d := range s.all() {
		one := DiskStatus{ID: d.id, Errors: d.errors.Load()}
		if d.usable() == nil {
			m := d.measure()
			one.Free, one.Total, one.Room = m.Free, m.Total, m.ForShards()
		}
		if fault := d.fault.Load(); fault != nil {
			one.Failed = *fault
		}
		list = append(list, one)
	}
	return list
}

// Keeps reports whether shards can be written to a disk of this node: one that is missing from it can be mended in its place.
func (s *Store) Keeps(id place.DiskID) bool {
	_, err := s.writable(id)
	return err == nil
}

// Space returns the free bytes of the file system of dir, and its size. As in the percentage of df,
// the size leaves out the blocks that the file system keeps for itself or for root.
func Space(on vfs.FS, dir string) (free, total int64, err error) {
	u, err := on.GetDiskUsage(dir)
	if u.UsedBytes > 0 { // a caller's own vfs.FS may not report it
		u.TotalBytes = u.UsedBytes + u.AvailBytes
	}
	return int64(u.AvailBytes), int64(u.TotalBytes), err
}

// heldShard is an open shard of this node and the disk that has it.
type heldShard struct {
	*shard.Reader
	disk *disk
}

// openOn opens a shard on one disk.
func (s *Store) openOn(d *disk, pack place.PackID, encode place.EncodeID, index int) (*heldShard, error) {
	if d.silent.Load() {
		return nil, fmt.Errorf("shard %d of encode %s: %w", index, encode, *d.fault.Load())
	}
	r, err := ask(d, diskAnswerMax, func() (*shard.Reader, error) { return shard.Open(d.fs, d.shards, pack, encode, index) })
	if d.read(err) != nil {
		return nil, err
	}
	return &heldShard{r, d}, nil
}

// openAny opens a shard on the first disk that has a readable file of it. It begins with the likely one.
func (s *Store) openAny(pack place.PackID, encode place.EncodeID, index int, likely place.DiskID) (*heldShard, error) {
	var first error
	disks := s.all()
	if i := slices.IndexFunc(disks, func(d *disk) bool { return d.id == likely }); i > 0 {
		disks = slices.Concat(disks[i:i+1], disks[:i], disks[i+1:])
	}
	for _, d := range disks {
		r, err := s.openOn(d, pack, encode, index)
		if err == nil {
			return r, nil
		}
		if first == nil || errors.Is(first, shard.ErrNotFound) {
			first = err
		}
	}
	return nil, first
}

// ReadShard makes it a ShardSource.
func (h *heldShard) ReadShard(ctx context.Context, dst []byte, off int64) error {
	leave, err := h.disk.order.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return h.disk.read(LocalSource(h.Reader).ReadShard(ctx, dst, off))
}

// diskSink is a sink over a disk, which hears how the writes went.
type diskSink struct {
	sink  ShardSink
	disk  *disk
	cell  []byte // belongs to the disk when it does not answer
	bytes int64  // written
}

// begin begins a shard on the disk.
func (d *disk) begin(h shard.Header, open func() (ShardSink, error)) (ShardSink, error) {
	d.sweeps.spare(shard.Name{Encode: h.Encode, Index: h.Index})
	sink, err := ask(d, diskDataMax, open)
	if err = d.wrote(err); err != nil {
		return nil, err
	}
	return &diskSink{sink: sink, disk: d}, nil
}

// replace begins a shard that is written anew in its place; the caller aborts it, also after its commit.
func (d *disk) replace(h shard.Header, root shard.Root) (ShardSink, error) {
	return d.begin(h, func() (ShardSink, error) {
		w, err := shard.Replace(d.fs, d.shards, h, root)
		return writerSink{w}, err
	})
}

func (s *diskSink) WriteCell(ctx context.Context, cell []byte) error {
	s.bytes += int64(len(cell))
	if s.disk.mark != "" {
		s.cell = append(s.cell[:0], cell...)
		cell = s.cell
	}
	return s.disk.change(func() error { return s.sink.WriteCell(ctx, cell) })
}

func (s *diskSink) Commit(ctx context.Context, streamBytes int64) (shard.Root, error) {
	root, err := ask(s.disk, commitMax(s.bytes), func() (shard.Root, error) { return s.sink.Commit(ctx, streamBytes) })
	return root, s.disk.wrote(err)
}

// Abort does not wait for a disk that does not answer.
func (s *diskSink) Abort() {
	if s.disk.silent.Load() {
		go s.sink.Abort() // ends when the disk answers, at the latest with the process
		return
	}
	s.sink.Abort()
}
