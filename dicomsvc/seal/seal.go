package seal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/compress"
	"osteon/erasure/dense"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/room"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/vault"
)

// sealsHere reports whether this node is the first live one of the study's rendezvous order.
func (s *Sealer) sealsHere(study string) bool { return s.cfg.Ring.Owns(study, place.NodeID{}) }

// SealNow seals all journalled versions of a study on this node, including those that other nodes
// have acknowledged by now. Versions that arrive meanwhile may stay unsealed. If two sealers race,
// the loser looks again at the rest. It returns status.ErrNotFound for an unknown study. It returns
// status.ErrUnavailable if no holder can supply a version, or if a version is safer in the journals
// than in a pack on the live nodes; all other versions are sealed then.
func (s *Sealer) SealNow(ctx context.Context, study string) error {
	s.cfg.Ring.GatherAll(ctx, study)
	if _, err := s.cfg.Backlog.Study(ctx, backlog.OutlineOf(study)); err != nil {
		return err
	}
	if err := s.cfg.Backlog.AwaitStudy(ctx, study); err != nil {
		return err
	}
	defer s.urgency.hurry()()
	for {
		row, err := s.cfg.Catalog.Study(ctx, study)
		if err != nil || row.Unsealed == 0 {
			return err
		}
		pass := &sealing{study: study}
		sealed, err := s.encodeStudy(ctx, pass)
		switch {
		case errors.Is(err, catalog.ErrRaced):
		case err != nil:
			return err
		case sealed > 0 && pass.whole:
			return nil // what came since is for the next one: a study that grows would hold the caller for ever
		case sealed == 0 && !s.sealedMeanwhile(ctx, row):
			return fmt.Errorf("%w: %d versions of the study cannot be read from any holder", status.ErrUnavailable, row.Unsealed)
		}
	}
}

// sealedMeanwhile reports whether another sealer has taken of a study what was to be sealed here: holders let go of their journals'
// copies as soon as they have applied that, which may be sooner than here.
func (s *Sealer) sealedMeanwhile(ctx context.Context, before *catalog.Study) bool {
	for until := s.cfg.Now().Add(sealRaceWait); ; {
		row, err := s.cfg.Catalog.Study(ctx, before.StudyInstanceUID)
		if err != nil || row.Unsealed < before.Unsealed {
			return true // the caller looks again
		}
		select {
		case <-ctx.Done():
			return true
		case <-time.After(sealRaceLook):
		}
		if s.cfg.Now().After(until) {
			return false
		}
	}
}

// Unsealed lists the studies that have journalled versions.
func (s *Sealer) Unsealed(ctx context.Context) ([]catalog.StudyDue, error) {
	return s.cfg.Catalog.Unsealed(ctx)
}

// sealing is one study's way into a pack: a few attempts, each without what failed the one before.
type sealing struct {
	sealer *Sealer
	study  string
	skip   map[catalog.VersionID]bool // cannot be read now
	avoid  map[place.NodeID]bool      // did not take their shard
	shun   map[place.DiskID]bool      // disks of this node that did not take theirs
	redial map[place.NodeID]bool      // were tried again after a lost connection
	anew   *renewal                   // the packs that it takes the place of; nil: journalled versions are sealed
	small  bool                       // no more than sealSmallBytes were due
	decode bool                       // a container could not be copied as it is, so all are decoded
	uncut  bool                       // an attempt has failed, so every node is sent its shard
	whole  bool                       // the last attempt took every journalled version that there was

	// Only the dense job sets these. yield pauses for senders, and checkWanted can keep a finished
	// encode from replacing the old pack.
	yield       func(ctx context.Context, n int64) error
	checkWanted func(context.Context) error

	stalls *time.Timer // ends the attempts; each step of an encode sets it anew
}

// attempt is one encode.
type attempt struct {
	*sealing
	pack     place.PackID
	encode   place.EncodeID
	plan     place.Plan
	key      vault.Key
	wrapped  vault.WrappedKey
	versions []catalog.Located
	entries  []catalog.SealEntry
	lineage  erasure.Lineage
	unlinked error // why earlier backups may not open this pack; nil if they do

	// adoptable is set if Adopt can take in the pack without any record of it.
	adoptable bool

	// dense writes the data of a dense pack. It is nil for any other.
	dense *dense.Writer

	manifestOffset, manifestSize int64
	saved                        int64 // bytes of the data sets, less those of their stored copies
}

// errMustDecode stops an encode at a container that is damaged, or that was replaced by a copy in
// another form. A read that decodes can continue in another copy.
var errMustDecode = errors.New("container not copied")

// unreadableError names a version that stopped an encode.
type unreadableError struct {
	version catalog.VersionID
	err     error
}

func (e *unreadableError) Error() string { return fmt.Sprintf("version %s: %v", e.version, e.err) }
func (e *unreadableError) Unwrap() error { return e.err }

// sealStudy turns up to one pack's worth of a study's journalled versions into a pack and returns how many:
// none when none can be read. A version that no holder can give and a node that takes no shard keep nothing
// else from being sealed: they are left out, and the rest is tried again.
func (s *Sealer) sealStudy(ctx context.Context, d catalog.StudyDue) (int, error) {
	return s.encodeStudy(ctx, &sealing{study: d.Study, small: isSmall(d)})
}

func isSmall(d catalog.StudyDue) bool { return d.UnsealedBytes <= sealSmallBytes }

// seatsOf returns how many of sealSeats an encode takes.
func seatsOf(small bool) int64 {
	if small {
		return 1
	}
	return sealSeats / sealAtOnceMax
}

func (s *Sealer) encodeStudy(ctx context.Context, job *sealing) (int, error) {
	seats := seatsOf(job.small)
	if err := s.seats.Acquire(ctx, seats); err != nil {
		return 0, err
	}
	defer s.seats.Release(seats)
	ctx, cancel := context.WithCancelCause(erasure.WithIntent(ctx, erasure.Intent{Ahead: true}))
	defer cancel(nil)
	job.stalls = time.AfterFunc(sealTimeout, func() { cancel(context.DeadlineExceeded) })
	defer job.stalls.Stop()
	job.sealer, job.skip, job.avoid = s, map[catalog.VersionID]bool{}, map[place.NodeID]bool{}
	job.shun, job.redial = map[place.DiskID]bool{}, map[place.NodeID]bool{}
	for tries := 1; ; tries++ {
		t := &attempt{sealing: job}
		err := t.seal(ctx)
		if err == nil {
			return len(t.versions), nil
		}
		var unreadable *unreadableError
		var sink *erasure.SinkError
		job.uncut = true
		switch {
		case ctx.Err() == nil && errors.Is(err, erasure.ErrNotCut):
			tries-- // this happens only once
			s.cfg.Log.Warn("node could not cut its shard from its journal; sending the shard", "err", err)
		case ctx.Err() == nil && errors.Is(err, errMustDecode):
			tries-- // this happens only once
			job.decode = true
			s.cfg.Log.Warn("compressed copy cannot be sealed as it is, reading all copies of the version", "err", err)
		case ctx.Err() == nil && errors.As(err, &sink) && errors.Is(sink, link.ErrLost) && t.mayRedial(sink.Shard):
			tries-- // this happens only once for each node
			s.cfg.Log.Warn("connection lost while a shard was sent, sealing again", "node", t.plan.Placement[sink.Shard].Node, "err", err)
		case ctx.Err() == nil && t.dense != nil && job.anew.gainMin == 0 && !isPassing(err):
			tries-- // this happens only once
			job.anew.dense = false
			s.cfg.Log.Warn("pack could not stay dense; sealing it in the usual form", "err", err)
		case errors.Is(context.Cause(ctx), context.DeadlineExceeded):
			return 0, fmt.Errorf("the seal made no progress in time: %w", context.Cause(ctx))
		case ctx.Err() != nil || tries == sealTriesMax:
			return 0, err
		case errors.As(err, &sink) && t.shunDisk(sink):
			tries-- // this happens only once for each disk
			s.cfg.Log.Warn("disk refused a shard; sealing without that disk", "disk", t.plan.Placement[sink.Shard].Disk, "err", err)
		case errors.As(err, &sink) && sink.Shard < len(t.plan.Placement) && (t.plan.Placement[sink.Shard].Node != s.self || errors.Is(sink, journal.ErrFull)):
			tries-- // this happens only once for each node
			job.avoid[t.plan.Placement[sink.Shard].Node] = true
			s.cfg.Log.Warn("node refused a shard; sealing without that node", "node", t.plan.Placement[sink.Shard].Node, "err", err)
		case errors.As(err, &unreadable) && job.anew == nil:
			job.skip[unreadable.version] = true
			s.cfg.Log.Error("version left out of its pack: no node can supply it", "version", unreadable.version, "err", err)
		default:
			return 0, err
		}
	}
}

// seal is one attempt: SealBegin before any byte, shards fsynced and verified, then one compare-and-set.
func (t *attempt) seal(ctx context.Context) error {
	s := t.sealer
	if err := t.prepare(ctx); err != nil {
		return err
	}
	collect := t.collect
	if t.anew != nil {
		collect = t.collectAnew
	}
	if err := collect(ctx); err != nil || len(t.versions) == 0 {
		return err
	}
	if s.cfg.Catalog.Reached(catalog.EditionNarrow) {
		t.plan = t.anew.narrow(t.plan, t.receivedBytes())
	}
	if t.anew != nil {
		if err := t.link(ctx); err != nil {
			return err
		}
	}
	if err := s.urgency.wait(ctx, sealPackCost); err != nil {
		return err
	}
	began := s.cfg.Now()
	s.encoding.begin(t.encode)
	defer s.encoding.end(t.encode)
	if err := t.begin(ctx); err != nil {
		return errors.Join(fmt.Errorf("begin: %w", err), t.abort(err))
	}
	info, err := s.cfg.Store.Seal(ctx, erasure.SealSpec{
		Pack: t.pack, Encode: t.encode, Geometry: t.plan.Geometry, Placement: t.plan.Placement,
		Generation: FirstGeneration, Key: t.key, Lineage: t.lineage, Cutters: t.cutters(),
	}, func(w *erasure.PackWriter) error { return t.write(ctx, w) })
	if err == nil && t.dense != nil {
		err = t.checkDense(ctx, info)
	}
	if err == nil && t.checkWanted != nil {
		err = t.checkWanted(ctx)
	}
	if err == nil {
		err = t.noteUnlinked(ctx)
	}
	if err == nil {
		err = t.finish(ctx, info)
	}
	if err != nil {
		return errors.Join(err, t.abort(err))
	}
	s.cfg.Meter.Stats().Sealed.Add(1)
	s.cfg.Commitments.Sealed()
	s.cfg.Meter.Stats().SealedBytes.Add(info.PlainBytes + t.saved)
	s.cfg.Log.Info("pack sealed", "pack", t.pack, "geometry", t.plan.Geometry.String(), "survives", string(t.plan.Survives),
		"instances", len(t.versions), "bytes", info.PlainBytes, "ms", s.cfg.Now().Sub(began).Milliseconds())
	if t.anew != nil {
		s.cfg.Meter.Stats().Resealed.Add(int64(len(t.anew.packs)))
		s.cfg.Log.Info("packs replaced", "pack", t.pack, "packs", len(t.anew.packs), "why", t.anew.why)
	}
	if t.plan.Fallback {
		s.cfg.Log.Warn("pack sealed with less redundancy than the target", "pack", t.pack, "why", t.plan.Why)
	}
	return nil
}

// FirstGeneration is the placement generation of a pack whose shards have never moved.
const FirstGeneration = 1

// collect takes the study's journalled versions that somebody can give now, up to one pack's worth, apart
// from those that are safer where they are. Errors: ErrUnavailable when that is all of them.
func (t *attempt) collect(ctx context.Context) error {
	nodes, live := map[place.NodeID]place.Node{}, map[place.NodeID]bool{}
	for _, n := range t.sealer.cfg.Ring.Nodes() {
		nodes[n.ID], live[n.ID] = n, n.Live
	}
	var total int64
	held := 0
	t.whole = true
	for l, err := range t.sealer.cfg.Catalog.Versions(ctx, t.study, "") {
		if err != nil {
			return err
		}
		if l.State != catalog.VersionJournalled {
			continue
		}
		if t.skip[l.Instance.Version] || !t.within(l, live) {
			t.whole = false
			continue
		}
		if !t.improves(l.Holders, nodes) {
			held++
			t.whole = false
			continue
		}
		total += l.Instance.Size
		if len(t.versions) > 0 && (total > t.sealer.cfg.Policy.Bytes || len(t.versions) == catalog.MaxPackVersions) {
			t.whole = false
			return nil
		}
		t.versions = append(t.versions, l)
	}
	if held > 0 && len(t.versions) == 0 {
		return fmt.Errorf("%w: the journal copies are safer than a pack would be now: %s", status.ErrUnavailable, t.plan.Why)
	}
	return nil
}

// improves reports whether the planned pack may take the place of a version's journal copies, which
// sealing frees: it survives what they survive, as far as the admin wants that survived, or more than
// those of them that are within reach.
func (t *attempt) improves(holders []place.NodeID, nodes map[place.NodeID]place.Node) bool {
	var copies place.Placement
	for _, id := range holders {
		if n, known := nodes[id]; known {
			copies = append(copies, place.Slot{Node: id, Disk: n.Disk, Site: n.Site})
		}
	}
	mirror := place.Geometry{K: 1, M: max(0, len(copies)-1)}
	floor := place.Survives(mirror, copies, nil)
	if !floor.Meets(place.SurviveNode) {
		floor = place.SurviveNode // a second holder that has not come forward yet
	}
	if !t.plan.Wanted.Meets(floor) {
		floor = t.plan.Wanted
	}
	if t.plan.Survives.Meets(floor) {
		return true
	}
	reached := place.Survives(mirror, copies, func(id place.NodeID) bool { return nodes[id].Live })
	return t.plan.Survives.Meets(place.SurviveNode) && !reached.Meets(t.plan.Survives)
}

// within reports whether the version is in this node's journal or in that of another live holder.
func (t *attempt) within(l catalog.Located, live map[place.NodeID]bool) bool {
	self := t.sealer.self
	if _, here := t.sealer.cfg.Store.Journal().Stat(journal.Key(l.Instance.Version)); here {
		return true
	}
	return slices.ContainsFunc(l.Holders, func(id place.NodeID) bool { return id != self && live[id] })
}

// nodes returns the topology without the nodes, and the disks of this one, that did not take their shard.
// It also leaves out the nodes without room.
func (t *attempt) nodes() []place.Node {
	nodes := t.sealer.cfg.Ring.Nodes()
	if t.anew != nil {
		nodes = t.anew.reserve.Limit(nodes, 0)
	} else { // new studies must not wait for a replacement
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n place.Node) bool { return n.Vacant })
	}
	nodes = room.Placeable(nodes)
	for i := range nodes {
		nodes[i].Live = nodes[i].Live && !t.avoid[nodes[i].ID]
		nodes[i].Disks = slices.Clone(nodes[i].Disks)
		for d := range nodes[i].Disks {
			nodes[i].Disks[d].Leaving = nodes[i].Disks[d].Leaving || t.shun[nodes[i].Disks[d].ID]
		}
	}
	return nodes
}

// mayRedial reports whether the holder of a shard is still live and has not yet been tried on a new
// connection. It notes that try.
func (t *attempt) mayRedial(shard int) bool {
	if shard >= len(t.plan.Placement) {
		return false
	}
	id := t.plan.Placement[shard].Node
	if t.redial[id] {
		return false
	}
	t.redial[id] = true
	return slices.ContainsFunc(t.nodes(), func(n place.Node) bool { return n.ID == id && n.Live })
}

// shunDisk leaves out a further disk that did not take a shard, and reports whether it did. The disk may have been
// retired a moment ago, and its node's other disks keep the pack as strong. That does not help if the node is silent.
func (t *attempt) shunDisk(sink *erasure.SinkError) bool {
	if sink.Shard >= len(t.plan.Placement) {
		return false
	}
	at := t.plan.Placement[sink.Shard]
	isSilent := errors.Is(sink, link.ErrLost) || errors.Is(sink, link.ErrUnreachable) || errors.Is(sink, os.ErrDeadlineExceeded)
	if t.shun[at.Disk] || isSilent || !slices.ContainsFunc(t.nodes(), func(n place.Node) bool { return n.ID == at.Node && n.Disk != at.Disk }) {
		return false
	}
	t.shun[at.Disk] = true
	return true
}

func (t *attempt) prepare(ctx context.Context) (err error) {
	s := t.sealer
	if t.pack, err = place.NewPackID(s.cfg.Rand); err != nil {
		return err
	}
	if t.encode, err = place.NewEncodeID(s.cfg.Rand); err != nil {
		return err
	}
	want, err := s.cfg.Ring.Wanted(ctx, t.study)
	if err != nil {
		return err
	}
	if t.plan, err = place.Choose(t.nodes(), want, t.pack[:]); errors.Is(err, place.ErrNoNodes) {
		return fmt.Errorf("%w takes new shards; see osteon status, and add a disk if they are full", err)
	} else if err != nil {
		return fmt.Errorf("choose geometry: %w", err)
	}
	newKey := s.cfg.Vault.NewKey
	if t.adoptable = s.cfg.Catalog.Reached(catalog.EditionBackup); t.adoptable {
		newKey = s.cfg.Vault.DeriveKey
	}
	t.key, t.wrapped, err = newKey(retrieve.PackKeyAAD(s.cfg.RingID, t.pack, t.encode))
	return err
}

func (t *attempt) begin(ctx context.Context) error {
	cell, block := erasure.Cells()
	begin := catalog.SealBegin{
		Encode: t.encode, Pack: t.pack, Study: t.study, Sealer: t.sealer.self,
		Geometry: t.plan.Geometry, Placement: t.plan.Placement, Generation: FirstGeneration,
		CellBytes: cell, BlockBytes: block,
	}
	for _, v := range t.versions {
		begin.Versions = append(begin.Versions, v.Instance.Version)
	}
	if t.anew != nil {
		return t.sealer.cfg.Ring.Propose(ctx, catalog.Reseal{SealBegin: begin, Replaces: t.anew.packs})
	}
	return t.propose(ctx, begin, t.sealer.stableNow(t.study)...)
}

// write streams every version into the pack, and then the manifest.
func (t *attempt) write(ctx context.Context, w *erasure.PackWriter) (err error) {
	manifest := w.NewManifestBuilder(t.study)
	c := retrieve.Copier{
		Pace:       t.pace(ctx, w.Offset),
		Compressor: t.sealer.cfg.Compressor, Decode: t.decode,
	}
	out := &watchedWriter{w: w}
	if t.anew != nil && t.anew.dense && c.Compressor.On() {
		t.dense = dense.NewWriter(out)
		defer surviveDense(&err)
	}
	open := func(ctx context.Context, v catalog.Located) opened {
		o, err := t.sealer.cfg.Source.Open(ctx, retrieve.NewInstance(v))
		if err != nil {
			return opened{version: v, err: err}
		}
		next := opened{version: v}
		if container := o.Container(); container != nil {
			next.verbatim = container.Size()
		} else if !c.Compressor.On() {
			next.verbatim = v.Instance.Size
		}
		next.object = c.Prepare(o)
		return next
	}
	for next := range retrieve.AheadBy(ctx, sealAhead, slices.Values(t.versions), open, opened.close) {
		if err := t.writeVersion(ctx, w, out, manifest, &c, next); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil { // the loop may have ended early
		return err
	}
	encoded, err := manifest.Bytes()
	if err == nil && t.dense != nil {
		err = finishDense(t.dense, encoded)
		t.saved = t.dense.Size() - w.Offset()
	}
	if err != nil {
		return err
	}
	t.manifestOffset, t.manifestSize = w.Offset(), int64(len(encoded))
	return w.Finish(encoded)
}

// opened is a version that is ready to be written, or the reason why it could not be opened.
type opened struct {
	version  catalog.Located
	object   *retrieve.Prepared
	verbatim int64 // the size of its stored copy, if the pack takes that unchanged
	err      error
}

func (o opened) close() {
	if o.object != nil {
		o.object.Close()
	}
}

// writeVersion copies a version into the pack and closes it. out writes to w.
func (t *attempt) writeVersion(ctx context.Context, w *erasure.PackWriter, out *watchedWriter, manifest *erasure.ManifestBuilder,
	c *retrieve.Copier, next opened) (err error) {
	defer next.close()
	if err := c.Pace(sealVersionCost); err != nil {
		return err
	}
	in := next.version.Instance
	if next.err != nil {
		return t.unreadable(ctx, in.Version, next.err)
	}
	entry := catalog.SealEntry{Version: in.Version, Offset: w.Offset(), PixelOffset: in.PixelOffset}
	var blob []byte
	if t.dense != nil {
		entry.Offset, entry.Size = dense.Base+t.dense.Size(), in.Size
		blob, err = c.CopyDense(t.dense, len(t.entries), next.object)
	} else {
		w.FromJournal(journal.Key(in.Version), next.verbatim)
		blob, err = c.Copy(out, next.object)
		entry.Size = w.Offset() - entry.Offset
	}
	switch {
	case out.err != nil:
		return out.err
	case !t.decode && (errors.Is(err, compress.ErrCorrupt) || errors.Is(err, erasure.ErrOtherForm)):
		return fmt.Errorf("%w: version %s: %w", errMustDecode, in.Version, err)
	case err != nil:
		return t.unreadable(ctx, in.Version, err)
	}
	var stored int64
	if entry.Size != in.Size { // only a container differs in length from its data set
		stored = entry.Size
	}
	t.saved += in.Size - entry.Size
	t.entries = append(t.entries, entry)
	from := erasure.Provenance{CallingAE: in.CallingAE, Node: in.ReceivedBy, At: in.ReceivedAt}
	if t.adoptable && len(in.PatientKey.Issuer) <= erasure.IssuerBytesMax { // only the object itself can name a longer one
		from.Issuer = in.PatientKey.Issuer
	}
	_, err = manifest.Add(erasure.ManifestInstance{
		Version: in.Version, SOPInstanceUID: in.SOPInstanceUID, SOPClassUID: in.SOPClassUID,
		SeriesInstanceUID: in.SeriesInstanceUID, TransferSyntaxUID: in.TransferSyntaxUID,
		Digest: in.Digest, Offset: entry.Offset, Size: in.Size, Stored: stored, PixelOffset: in.PixelOffset,
		Provenance: from,
	}, blob)
	return err
}

// unreadable tells a version that cannot be given from an attempt whose time is over or that was sealed
// by another meanwhile.
func (t *attempt) unreadable(ctx context.Context, v catalog.VersionID, err error) error {
	if ctx.Err() != nil {
		return err
	}
	l, ferr := t.sealer.cfg.Catalog.Find(ctx, v)
	if ferr == nil && l.State == catalog.VersionSealed && (t.anew == nil || !slices.Contains(t.anew.packs, l.Pack)) {
		return fmt.Errorf("version %s: %w", v, catalog.ErrRaced)
	}
	return &unreadableError{v, err}
}

// finish records the pack in the catalog.
func (t *attempt) finish(ctx context.Context, info erasure.PackInfo) error {
	seal := catalog.Seal{
		Encode: t.encode, StreamBytes: info.StreamBytes, PlainBytes: info.PlainBytes, WrappedKey: t.wrapped,
		Entries: t.entries, ManifestOffset: t.manifestOffset, ManifestSize: t.manifestSize,
	}
	for _, r := range info.Roots {
		seal.Roots = append(seal.Roots, r)
	}
	if plant.Is(plant.JournalFreedEarly) {
		for _, e := range t.entries {
			t.sealer.cfg.Store.Journal().Drop(journal.Key(e.Version))
		}
	}
	if err := t.propose(ctx, seal); err != nil {
		return fmt.Errorf("record pack: %w", err)
	}
	return nil
}

// abort tells the ring that the encode is dead; its shards are collected by their holders. When even
// that fails, another node aborts it later.
func (t *attempt) abort(cause error) error {
	if errors.Is(cause, catalog.ErrInvalid) || errors.Is(cause, catalog.ErrEdition) {
		return nil // never begun
	}
	ctx, cancel := context.WithTimeout(context.Background(), proposeTimeout)
	defer cancel()
	err := t.sealer.cfg.Ring.Propose(ctx, catalog.SealAbort{Encode: t.encode, Why: "the encode failed"})
	if err != nil && !errors.Is(err, catalog.ErrRaced) {
		return fmt.Errorf("abort encode %s: %w", t.encode, err)
	}
	return nil
}
