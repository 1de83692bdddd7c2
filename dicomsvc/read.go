package dicomsvc

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"sync/atomic"

	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

type tagValue struct {
	tag dicom.Tag
	vr  dicom.VR
}

var (
	keyPatient = tagValue{dicom.PatientID, dicom.LO}
	keyStudy   = tagValue{dicom.StudyInstanceUID, dicom.UI}
	keySeries  = tagValue{dicom.SeriesInstanceUID, dicom.UI}
)

func isNotFound(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, catalog.ErrNotFound)
}

// Object is one stored data set, in the transfer syntax in which it was received. It is used by one
// goroutine at a time; Close it.
type Object struct {
	ctx      context.Context
	instance *Instance
	from     erasure.Object
	leaves   *corrected    // as what it leaves; nil: as it is stored
	whole    *bytes.Buffer // all that leaves, read ahead by Fetch; nil: it is read when it is written
	reading  *atomic.Int64
}

// Open opens the bytes of a found instance: a journal or hot copy here or at its holders, else any k
// shards. Errors: ErrDenied, ErrUnavailable when too little of it can be reached, ErrNotFound when it is
// gone since it was found. ctx bounds every read of the object.
func (a *Archive) Open(ctx context.Context, p Principal, in *Instance) (*Object, error) {
	if err := a.permitRead(ctx, p); err != nil {
		return nil, err
	}
	o, err := a.open(ctx, in)
	if err != nil {
		return nil, err
	}
	o.reading = &a.reading
	a.reading.Add(1)
	if _, cold := o.from.(*packCopy); cold {
		a.warming.read(p, in)
	}
	if in.correction == nil {
		return o, nil
	}
	if o.leaves, err = a.correct(ctx, o); err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

func (a *Archive) open(ctx context.Context, in *Instance) (*Object, error) {
	o, err := a.openLocated(ctx, in)
	if err == nil || ctx.Err() != nil {
		return o, err
	}
	now, ok := a.moved(ctx, in.located)
	if !ok {
		return nil, err
	}
	moved := *in
	moved.located = now
	return a.openLocated(ctx, &moved)
}

// moved returns where a version is that could not be read where it was found; false when that is where it still should be. It may
// have been sealed meanwhile, or sealed anew, and what was there before goes as soon as its nodes hear of it, which may be before this
// node does.
func (a *Archive) moved(ctx context.Context, was catalog.Located) (now catalog.Located, ok bool) {
	look := func() bool {
		var err error
		now, err = a.catalog.Find(ctx, was.Instance.Version)
		return err == nil && (now.State != was.State || now.Pack != was.Pack || !slices.Equal(now.Holders, was.Holders))
	}
	if look() {
		return now, true
	}
	if a.cfg.CatchUp == nil {
		return was, false
	}
	soon, cancel := context.WithTimeout(ctx, readBehindMax)
	defer cancel()
	if err := a.cfg.CatchUp(soon); err != nil {
		a.cfg.Log.Debug("not known whether the catalog here is behind", "err", err)
		return was, false
	}
	return now, look()
}

func (a *Archive) openLocated(ctx context.Context, in *Instance) (*Object, error) {
	l := in.located
	key := journal.Key(l.Instance.Version)
	if l.State != catalog.VersionSealed {
		from, err := a.store.OpenJournalled(ctx, key, in.Size, l.Holders)
		if err != nil {
			return nil, storeError(err)
		}
		return &Object{ctx: ctx, instance: in, from: &journalCopy{Object: from, archive: a, located: l}}, nil
	}
	if hot, err := a.store.OpenHot(key); err == nil {
		return &Object{ctx: ctx, instance: in, from: &journalCopy{Object: hot, archive: a, located: l}}, nil
	}
	from, err := a.openPacked(ctx, l)
	if errors.Is(err, ErrUnavailable) {
		if hot := a.hotNearby(ctx, l); hot != nil {
			return &Object{ctx: ctx, instance: in, from: hot}, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &Object{ctx: ctx, instance: in, from: from}, nil
}

// hotNearby opens a hot copy at another node that is up, nil when there is none: on an island too few shards of a pack can be reached.
func (a *Archive) hotNearby(ctx context.Context, l catalog.Located) erasure.Object {
	var near []place.NodeID
	for _, m := range a.cfg.Topology() {
		if m.Live && m.Data && m.ID != a.cfg.Self {
			near = append(near, m.ID)
		}
	}
	if len(near) == 0 {
		return nil
	}
	hot, err := a.store.OpenElsewhere(ctx, journal.Key(l.Instance.Version), l.Instance.Size, near)
	if err != nil {
		return nil // the pack's error says more
	}
	return hot
}

// packed is one version in an open pack.
type packed struct {
	*erasure.SealedPack
	at int64 // where its data set begins
}

func (p packed) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	return p.SealedPack.CopyRange(ctx, w, p.at+off, n)
}

// packCopy is a version in its pack. A read that fails goes on where the version is then: packs are sealed anew, and the shards of the
// old one are deleted.
type packCopy struct {
	packed
	archive *Archive
	located catalog.Located
}

func (a *Archive) openPacked(ctx context.Context, l catalog.Located) (*packCopy, error) {
	ref, err := a.findPack(ctx, l.Pack)
	if err != nil {
		return nil, err
	}
	pack, err := a.store.OpenShared(ctx, ref)
	if err != nil {
		return nil, readError(err)
	}
	return &packCopy{packed: packed{pack, l.Entry.Offset}, archive: a, located: l}, nil
}

func (p *packCopy) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	for {
		out := &tally{w: w}
		err := p.packed.CopyRange(ctx, out, off, n)
		if err == nil || out.err != nil || ctx.Err() != nil {
			return err
		}
		l, moved := p.archive.moved(ctx, p.located)
		if !moved && errors.Is(err, erasure.ErrUnavailable) {
			if hot := p.archive.hotNearby(ctx, p.located); hot != nil {
				return errors.Join(hot.CopyRange(ctx, w, off+out.n, n-out.n), hot.Close())
			}
		}
		if !moved || l.State != catalog.VersionSealed || plant.Is(plant.ReadNotFollowed) {
			return err
		}
		now, nerr := p.archive.openPacked(ctx, l)
		if nerr != nil {
			return errors.Join(err, nerr)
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
	archive *Archive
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
		j.archive.cfg.Log.Error("hot copy unreadable, read from the pack", "pack", l.Pack, "err", err)
	} else if l, _ = j.archive.moved(ctx, l); l.State != catalog.VersionSealed {
		return err
	}
	pack, perr := j.archive.openPacked(ctx, l)
	if perr != nil {
		return errors.Join(err, perr)
	}
	defer pack.Close()
	return pack.CopyRange(ctx, w, off+out.n, n-out.n)
}

// Size is the length of what WriteTo writes, in bytes.
func (o *Object) Size() int64 {
	if o.leaves != nil {
		return o.leaves.size
	}
	return o.instance.Size
}

// Close frees the object.
func (o *Object) Close() error {
	if o.reading != nil {
		o.reading.Add(-1)
		o.reading = nil
	}
	if o.whole != nil {
		wholes.Put(o.whole)
		o.whole = nil
	}
	return o.from.Close()
}

// ReadAt reads from the data set as received. Every byte was authenticated.
func (o *Object) ReadAt(p []byte, off int64) (int, error) {
	n := int64(len(p))
	if off < 0 || off > o.instance.Size {
		return 0, io.EOF
	}
	short := n > o.instance.Size-off
	n = min(n, o.instance.Size-off)
	out := fill{p: p}
	if err := o.from.CopyRange(o.ctx, &out, off, n); err != nil {
		return out.n, readError(err)
	}
	if short {
		return out.n, io.EOF
	}
	return out.n, nil
}

type fill struct {
	p []byte
	n int
}

func (f *fill) Write(b []byte) (int, error) {
	n := copy(f.p[f.n:], b)
	f.n += n
	return n, nil
}

// WriteTo writes the whole data set as received, or with the header that corrections give it. The SHA-256 of what was received is checked
// on the way and the last bytes are withheld when it differs: ErrCorrupt.
func (o *Object) WriteTo(w io.Writer) (int64, error) {
	if o.whole != nil {
		n, err := w.Write(o.whole.Bytes())
		return int64(n), err
	}
	if o.leaves != nil {
		return o.leaves.writeTo(o, w)
	}
	return o.writeStored(w)
}

func (o *Object) writeStored(w io.Writer) (int64, error) {
	out := &guarded{w: w, hash: sha256.New(), left: o.instance.Size}
	if err := o.from.CopyRange(o.ctx, out, 0, o.instance.Size); err != nil {
		return out.n, readError(err)
	}
	var digest [sha256.Size]byte
	out.hash.Sum(digest[:0])
	if digest != o.instance.Digest && !plant.Is(plant.DigestNotCompared) {
		return out.n, fmt.Errorf("%w: SHA-256 differs from the one recorded at arrival", ErrCorrupt)
	}
	n, err := w.Write(out.held)
	return out.n + int64(n), err
}

// guarded passes bytes on and holds the last guardBytes back until their digest was checked.
type guarded struct {
	w    io.Writer
	hash hash.Hash
	held []byte
	left int64
	n    int64
}

const guardBytes = 64

func (g *guarded) Write(p []byte) (int, error) {
	if _, err := g.hash.Write(p); err != nil {
		return 0, err
	}
	g.left -= int64(len(p))
	pass := len(p)
	if g.left < guardBytes {
		pass = int(max(0, int64(len(p))-(guardBytes-g.left)))
	}
	if pass > 0 {
		n, err := g.w.Write(p[:pass])
		g.n += int64(n)
		if err != nil {
			return n, err
		}
	}
	g.held = append(g.held, p[pass:]...)
	return len(p), nil
}

// Section returns a reader of n bytes at off of what was received, in the offsets that dicom.Bulk and dicom.FrameTable use:
// those of the inflated stream when the transfer syntax is deflated.
func (o *Object) Section(off, n int64) io.Reader {
	if !dicom.SyntaxOf(o.instance.TransferSyntaxUID).Deflated {
		return &ranged{o: o, off: off, n: n}
	}
	return &inflated{raw: flate.NewReader(&ranged{o: o, n: o.instance.Size}), skip: off, left: n}
}

// ranged reads a range of an object through a pipe-less pull: each Read asks for a bounded piece.
type ranged struct {
	o      *Object
	off, n int64
	step   int64 // bytes fetched at once; 0 means rangedStep
	buf    bytes.Buffer
	failed error // of a Read: whoever parses what it gives can tell that from bytes that make no sense
}

const (
	rangedStep = 1 << 20
	// headerStep is what a header scan fetches at once: most headers are far shorter.
	headerStep = 64 << 10
)

func (r *ranged) Read(p []byte) (int, error) {
	if r.buf.Len() == 0 {
		step := r.step
		if step == 0 {
			step = rangedStep
		}
		step = min(step, r.n)
		if step == 0 {
			return 0, io.EOF
		}
		r.buf.Reset()
		if err := r.o.from.CopyRange(r.o.ctx, &r.buf, r.off, step); err != nil {
			r.failed = readError(err)
			return 0, r.failed
		}
		r.off, r.n = r.off+step, r.n-step
	}
	return r.buf.Read(p)
}

// WriteTo passes the whole range through without a buffer between.
func (r *ranged) WriteTo(w io.Writer) (int64, error) {
	n, err := r.buf.WriteTo(w)
	if err != nil {
		return n, err
	}
	out := &tally{w: w}
	err = r.o.from.CopyRange(r.o.ctx, out, r.off, r.n)
	r.n = 0
	return n + out.n, readError(err)
}

// tally counts what its writer took and remembers that writer's error.
type tally struct {
	w   io.Writer
	n   int64
	err error
}

func (t *tally) Write(p []byte) (int, error) {
	n, err := t.w.Write(p)
	t.n += int64(n)
	if err != nil {
		t.err = err
	}
	return n, err
}

// inflated reads a section of the inflated stream.
type inflated struct {
	raw        io.Reader
	skip, left int64
}

func (r *inflated) Read(p []byte) (int, error) {
	if r.skip > 0 {
		if _, err := io.CopyN(io.Discard, r.raw, r.skip); err != nil {
			return 0, err
		}
		r.skip = 0
	}
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.raw.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	return n, err
}

// readError names the kind of an error of a read under way.
func readError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, erasure.ErrUnavailable):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, erasure.ErrPackCorrupt), errors.Is(err, journal.ErrCorrupt):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	default:
		return err
	}
}

// openPack opens a sealed pack for reading.
func (a *Archive) openPack(ctx context.Context, id place.PackID) (*erasure.SealedPack, error) {
	ref, err := a.findPack(ctx, id)
	if err != nil {
		return nil, err
	}
	pack, err := a.store.OpenSealed(ctx, ref)
	if err != nil {
		return nil, readError(err)
	}
	return pack, nil
}

func (a *Archive) findPack(ctx context.Context, id place.PackID) (erasure.PackRef, error) {
	p, err := a.catalog.Pack(ctx, id)
	if err != nil {
		return erasure.PackRef{}, fmt.Errorf("look up pack %s: %w", id, err)
	}
	return a.packRef(p)
}

// PackKey returns the key of a pack's only section. The error is that of the vault.
func PackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.Key, error) {
	key, err := keys.Unwrap(vault.WrappedKey(p.WrappedKey), packKeyAAD(ring, p.ID, p.Encode))
	if err != nil {
		return key, fmt.Errorf("unwrap the key of pack %s: %w", p.ID, err)
	}
	return key, nil
}

// RewrapPackKey returns the key of a pack's only section as the vault wraps new keys. The error is that of the vault.
func RewrapPackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.WrappedKey, error) {
	key, err := PackKey(keys, ring, p)
	if err != nil {
		return nil, err
	}
	return keys.Wrap(key, packKeyAAD(ring, p.ID, p.Encode))
}

func (a *Archive) packRef(p *catalog.Pack) (erasure.PackRef, error) {
	key, err := PackKey(a.cfg.Vault, a.cfg.Ring, p)
	if err != nil {
		return erasure.PackRef{}, err
	}
	ref := shardsOf(p)
	ref.Key = key
	return ref, nil
}
