// Package rescue gives an archive back without its ring: from the shard files of any nodes that are left and a key table
// that was exported before, to plain DICOM files, on a machine that has nothing else.
//
//	table, err := rescue.Unlock(file, rescue.Keys{Passphrase: words})
//	report, err := rescue.Run(ctx, rescue.Config{FS: vfs.Default, Table: table, Shards: dirs, Out: dir})
//
// It needs K shards of each pack, wherever they come from, and reads them as a node does: damaged blocks are decoded around,
// every byte is authenticated, every instance compared with the SHA-256 of what was received. What comes out is as the archive served
// it when the table was written: corrected where it had been, and without what had been deleted. Instances that were not sealed
// then are in no shard. A pack that was resealed since is read from its successor, see [erasure.Lineage].
//
// The package writes the tables too ([TableWriter]), and encrypts them ([Lock]). A table also has the decisions of the ring, for another one that takes
// its place. The package opens no catalog and no node.
package rescue

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/voucher"
	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// Config says what to rescue. FS, Table, Shards or Copies, and Out are required.
type Config struct {
	FS vfs.FS
	// Table is the key table in plaintext.
	Table io.Reader
	// Shards are directories of nodes, of an off-ring copy, or their shards directories.
	Shards []string
	// Copies are off-ring copies that are in no directory.
	Copies []*bucket.Bucket
	// Out gets STUDY/SERIES/INSTANCE.dcm, named by UIDs, and report.json. What is there already and whole is left as it is, so that a
	// rescue that broke off goes on where it ended.
	Out string
	// Store is given every instance instead of a file; Out gets the report only. What it says ErrRefused to is lost, anything else is tried again, and ends
	// the rescue when that does not help. May be nil.
	Store func(ctx context.Context, in *Given) error
	// Original writes what was received, without corrections.
	Original bool
	// Journals yields what is left of nodes' journals, where these can be opened; may be nil. Run goes through it twice.
	Journals iter.Seq2[*Journalled, error]
	// Unopened names the other journals, for the report.
	Unopened []UnopenedJournal
	// Catalog is the newest catalog that is left; may be nil. It knows the issuers that an older table
	// lacks. With Vault, the packs that were sealed after the table are rescued too.
	Catalog *catalog.Reader
	Vault   *vault.Vault
	// EarlierKeys returns the keys of the packs that the lost ones may have replaced. With an error it may
	// still return some. It may be nil, and is used only with Vault.
	EarlierKeys func(ctx context.Context, lost []place.PackID) (map[place.EncodeID]vault.Key, error)
	// Sites are those of the nodes whose directories tell them; may be nil.
	Sites map[place.NodeID]place.SiteID
	// Progress is told after each pack; may be nil.
	Progress func(*Report)
	Log      *slog.Logger
}

// Journalled is an instance in a node's journal. Its Offset and PixelOffset say nothing.
type Journalled struct {
	erasure.ManifestInstance
	Study string
	// PatientName is the name as the ring decoded it.
	PatientName string
	// Pack has it as well; zero while it is not sealed.
	Pack place.PackID
	// Again tells that the journal's node knew of its deletion, and that it was received again after that.
	Again bool
	// PackLeft returns how many instances of Pack are not deleted, as far as the journal's node knows. May be nil.
	PackLeft func() (int, error)
	// Open gives its data set as it was received. Run may call it after Config.Journals has ended, and
	// closes the result.
	Open func() (erasure.Object, error)
}

// Report is what a rescue has given back, and what not.
type Report struct {
	Ring place.RingID `json:"ring"`
	// Applied is the index of the catalog as of which the archive was rescued, Made when its key table was written.
	Applied uint64    `json:"applied"`
	Made    time.Time `json:"keys_made"`

	Packs     int   `json:"packs"`
	Instances int   `json:"instances"` // written, or there already
	There     int   `json:"there_already"`
	Bytes     int64 `json:"bytes"`
	// Resealed are those of Packs that were read from the packs that have replaced them.
	Resealed int `json:"resealed_packs"`
	// Earlier are those of Packs that were read from the packs that they had replaced.
	Earlier int `json:"earlier_packs,omitempty"`
	// NewerPacks are those of Packs that were sealed after the table was written.
	NewerPacks int `json:"newer_packs,omitempty"`
	// Journalled are those of Instances that came from journals.
	Journalled int `json:"from_journals"`
	// Further are those written with other content under a UID that has a file: they are beside it, with the start of their SHA-256 in the name.
	Further int `json:"further_versions"`
	// Deleted are versions left out because they had been deleted.
	Deleted int `json:"deleted"`

	// Corrected are those of Instances that leave otherwise than they were received.
	Corrected int `json:"corrected"`
	// Held are the Study Instance UIDs, the first lostMax, of which nothing may be deleted.
	Held []string `json:"held,omitempty"`

	// WithoutArrival are those of Instances that went to an AE which learned only their data sets.
	WithoutArrival int `json:"sent_without_arrival,omitempty"`
	// IssuerUnknown are those that went to a restored ring although the backup does not record their issuer.
	// KeptApart are the first lostMax studies that the ring therefore kept from a patient with the same ID.
	IssuerUnknown int      `json:"issuer_unknown,omitempty"`
	KeptApart     []string `json:"kept_apart,omitempty"`

	// AuditEntries counts the rescued entries of the audit log, and AuditUnread its copies that were
	// not read in full. The caller of Run rescues the audit log and sets them.
	AuditEntries int64 `json:"audit_entries,omitempty"`
	AuditUnread  int   `json:"audit_copies_unread,omitempty"`

	// DamagedShards were decoded around.
	DamagedShards int `json:"damaged_shards"`
	// LostPacks could not be read, or not wholly; LostInstances is what they had more than was written.
	LostPacks     int        `json:"lost_packs"`
	LostInstances int        `json:"lost_instances"`
	Lost          []LostPack `json:"lost"` // the first lostMax
	// Unread are instances that journals have, and that neither these nor a pack gave; those of lost packs are not counted again.
	Unread int `json:"unread_in_journals"`
	// Unsealed is how many instances were in no pack as of Applied, with those that are known to have come
	// later. UnsealedRescued are those of them that journals and newer packs gave.
	Unsealed        int `json:"unsealed"`
	UnsealedRescued int `json:"unsealed_rescued,omitempty"`
	// Unopened are the journals that were not read in full. They may hold further unsealed instances.
	Unopened []UnopenedJournal `json:"unopened_journals,omitempty"`
	// UnknownShards are shard files without a key in the table: sealed later, or given up by the ring.
	UnknownShards int `json:"unknown_shards"`
	// Untraced are packs outside the table with too few readable shards to tell whether they replaced a lost pack.
	Untraced int `json:"untraced_packs"`
}

// An UnopenedJournal is the journal in a node's directory, and the reason why it was not read.
type UnopenedJournal struct {
	Dir string `json:"dir"`
	Why string `json:"why"`
}

// LostPack is a pack that was not given back whole.
type LostPack struct {
	Pack   place.PackID `json:"pack"`
	Shards int          `json:"shards"` // found
	Needed int          `json:"needed"`
	Lost   int          `json:"instances"`
	Why    string       `json:"why"`
}

// Whole reports whether everything that the table has keys for, and all that the journals listed, was given back.
func (r *Report) Whole() bool { return r.LostPacks == 0 && r.Unread == 0 }

const (
	lostMax = 1000
	whyMax  = 300
)

// Run writes everything that the shards give. What cannot be read is in the report, not in the error: that is of the table, of
// writing, or of ctx. The report says how far it came even then.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	r := &run{
		cfg: cfg, report: &Report{Lost: []LostPack{}, Unopened: cfg.Unopened}, given: map[[32]byte]bool{},
		listed: map[place.EncodeID]*listed{}, lost: map[place.PackID]*listed{}, opened: map[place.PackID]bool{},
	}
	table, err := OpenTable(cfg.Table)
	if err != nil {
		return r.report, err
	}
	r.table, table.Decided = table, r.decided
	r.report.Ring, r.report.Applied, r.report.Made, r.report.Unsealed = table.Head.Ring, table.Head.Applied, table.Head.Made, table.Head.Unsealed
	if err := r.findShards(ctx); err != nil {
		return r.report, err
	}
	if err := r.eachJournalled(ctx, func(in *Journalled) error { r.given[in.Version] = false; return nil }); err != nil {
		return r.report, err
	}
	if r.files == 0 && len(r.given) == 0 {
		return r.report, r.errNoShards()
	}
	if err := cfg.FS.MkdirAll(cfg.Out, 0o700); err != nil {
		return r.report, fmt.Errorf("make %s: %w", cfg.Out, err)
	}
	if err := r.packs(ctx); err != nil {
		return r.report, err
	}
	if err := r.resealed(ctx); err != nil {
		return r.report, err
	}
	if err := r.journals(ctx); err != nil {
		return r.report, err
	}
	r.reportLost()
	r.report.UnknownShards = max(0, r.files-r.used)
	text, err := json.MarshalIndent(r.report, "", "  ")
	if err == nil {
		err = r.write("report.json", func(w io.Writer) error {
			_, err := w.Write(append(text, '\n'))
			return err
		})
	}
	return r.report, err
}

// decided notes which studies are held.
func (r *run) decided(entry []byte) error {
	batch, err := catalog.DecodeNote(entry)
	if err != nil {
		r.cfg.Log.Warn("records of another release cannot be read; the report may omit studies that are on hold", "err", err)
		return nil
	}
	for _, c := range batch.Commands {
		if h, ok := c.(catalog.Hold); ok && len(r.report.Held) < lostMax {
			r.report.Held = append(r.report.Held, h.Target)
		}
	}
	return nil
}

type run struct {
	cfg    Config
	table  *Table
	report *Report
	places []shelf
	files  int // shard files there are
	used   int // of packs in the table
	codec  erasure.Codec

	given map[[32]byte]bool // the versions in journals: whether they were given back, from wherever

	listed map[place.EncodeID]*listed
	lost   map[place.PackID]*listed // those that their own shards did not give whole
	opened map[place.PackID]bool    // those whose instances were read, or are in heldBack
	// heldBack are read last, because earlier instances of their studies are in packs outside the table.
	heldBack []*listed
}

// findShards looks where the shards are.
func (r *run) findShards(ctx context.Context) error {
	for _, dir := range r.cfg.Shards {
		if _, err := r.cfg.FS.Stat(dir); err != nil {
			return fmt.Errorf("look for shards: %w", err)
		}
		if sub := r.cfg.FS.PathJoin(dir, "shards"); exists(r.cfg.FS, sub) {
			dir = sub
		}
		n, err := shard.Count(r.cfg.FS, dir)
		if err != nil {
			return fmt.Errorf("look for shards in %s: %w", dir, err)
		}
		r.files += n
		r.places = append(r.places, dirShelf(r.cfg.FS, dir))
	}
	for _, from := range r.cfg.Copies {
		for _, err := range from.ListVersions(ctx, "shards/") {
			if err != nil {
				return fmt.Errorf("look for shards: %w", err)
			}
			r.files++
		}
		r.places = append(r.places, copyShelf(ctx, from))
	}
	return nil
}

func (r *run) errNoShards() error {
	var names []string
	for _, at := range r.places {
		names = append(names, at.name)
	}
	return fmt.Errorf("no shard file in %s: name the directories of nodes, or their shards directories", strings.Join(names, ", "))
}

// shelf is a place with shard files.
type shelf struct {
	name   string
	open   func(e PackEntry, index int) (*shard.Reader, error)
	names  iter.Seq2[shard.Name, error]
	header func(shard.Name) (shard.Header, error)
}

// openCopied opens a shard of an off-ring copy, which has the first K of each pack.
func openCopied(ctx context.Context, from *bucket.Bucket, e PackEntry, i int) (*shard.Reader, error) {
	if i >= e.Geometry.K {
		return nil, shard.ErrNotFound
	}
	f, err := from.OpenOriginal(ctx, shard.Path(vfs.Default, "shards", e.Encode, i), func(f bucket.File) error {
		s, err := shard.OpenFrom(f, f.Size(), e.Pack, e.Encode, i)
		if err == nil {
			_, err = s.Verify(ctx)
		}
		return err
	})
	if errors.Is(err, bucket.ErrNotFound) {
		return nil, shard.ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	s, err := shard.OpenFrom(f, f.Size(), e.Pack, e.Encode, i)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

func exists(fs vfs.FS, path string) bool {
	_, err := fs.Stat(path)
	return err == nil
}

// packs gives back the packs of the table, as far as that can be read. Its error ends the rescue.
func (r *run) packs(ctx context.Context) error {
	var all []*listed
	e, unread := r.table.Next()
	for ; unread == nil; e, unread = r.table.Next() {
		r.listed[e.Encode] = &listed{PackEntry: e, filed: r.table.filed}
		all = append(all, r.listed[e.Encode])
	}
	if r.cfg.Store != nil && r.cfg.Original {
		r.sortByArrival(ctx, all)
		all = r.holdBack(ctx, all)
	}
	if err := r.each(ctx, all); err != nil || errors.Is(unread, io.EOF) {
		return err
	}
	return unread
}

// each gives back packs of the table. Its error ends the rescue.
func (r *run) each(ctx context.Context, packs []*listed) error {
	for _, p := range packs {
		if err := r.pack(ctx, p); err != nil {
			return err
		}
		if r.cfg.Progress != nil {
			r.cfg.Progress(r.report)
		}
	}
	return nil
}

// pack gives back the instances of one pack. Its error ends the rescue.
func (r *run) pack(ctx context.Context, p *listed) error {
	r.report.Packs++
	got, err := r.read(ctx, p.PackEntry, selection{packs: map[place.PackID]bool{p.Pack: true}, done: r.supplied(ctx, []*listed{p}), filed: p.filed})
	if got.reading != nil {
		p.read = append(p.read, got.reading)
	}
	if err == nil && got.fault != nil {
		r.lose(p, got)
	}
	return err
}

func (r *run) lose(p *listed, got result) {
	p.lost = &LostPack{Pack: p.Pack, Shards: got.shards, Needed: p.Geometry.K, Lost: max(0, p.Versions-got.done), Why: whyText(got.fault.Error())}
	r.lost[p.Pack] = p
}

func whyText(why string) string { return strings.ToValidUTF8(why[:min(len(why), whyMax)], "") }

// reportLost reports the packs that neither successors nor journals have made up for.
func (r *run) reportLost() {
	var lost []*listed
	for _, p := range r.lost {
		if p.lost != nil {
			lost = append(lost, p)
		}
	}
	slices.SortFunc(lost, func(a, b *listed) int { return cmp.Compare(a.Number, b.Number) })
	for _, p := range lost {
		r.report.LostPacks++
		r.report.LostInstances += p.lost.Lost
		if len(r.report.Lost) < lostMax {
			r.report.Lost = append(r.report.Lost, *p.lost)
		}
		r.cfg.Log.Error("pack only partly rescued", "pack", p.Pack, "shards", p.lost.Shards, "needed", p.lost.Needed, "err", p.lost.Why)
	}
}

// A selection says which instances of a pack to rescue.
type selection struct {
	packs map[place.PackID]bool // the packs of the table that it stands for
	done  map[[32]byte]bool     // versions that other packs have supplied
	filed filing
	newer map[[32]byte]bool // only for a pack with a derived key: the versions that such packs have supplied
}

// wants reports whether an instance of a pack is selected and not deleted.
func (r *run) wants(ctx context.Context, pack place.PackID, study string, in *erasure.ManifestInstance, want selection) (bool, error) {
	switch {
	case want.done[in.Version] || want.newer[in.Version]:
		return false, nil
	case want.newer != nil:
		return r.isNew(ctx, pack, study, in)
	case r.deleted(in.Version, want.packs):
		r.report.Deleted++
		return false, nil
	}
	return true, nil
}

// deleted reports whether a version was deleted, and not stored again in one of packs.
func (r *run) deleted(version [32]byte, packs map[place.PackID]bool) bool {
	lives, gone := r.table.Gone[version]
	return gone && !packs[lives]
}

// A result is what reading one pack gave.
type result struct {
	shards  int      // found
	done    int      // versions that were rescued or had been deleted
	reading *reading // nil if the manifest was not read
	fault   error    // why the pack is not whole
}

// read rescues the selected instances of a pack. Its error ends the rescue.
func (r *run) read(ctx context.Context, e PackEntry, want selection) (result, error) {
	set := r.openShards(e)
	defer set.close()
	got := result{shards: len(set.found)}
	got.fault = r.instances(ctx, e, set, want, &got)
	r.used += set.files
	r.report.DamagedShards += int(set.damaged.Load())
	var failed *writeError
	if errors.As(got.fault, &failed) || ctx.Err() != nil {
		return got, errors.Join(got.fault, ctx.Err())
	}
	return got, nil
}

// A shardSet is the open shards of a pack, by number.
type shardSet struct {
	found   map[int]*shard.Reader
	files   int // with duplicates and damaged ones
	damaged atomic.Int32
}

func (s *shardSet) close() {
	for _, each := range s.found {
		_ = each.Close() // only read
	}
}

// openShards opens what there is of the pack's shards. Those that do not fit the others are left out.
func (r *run) openShards(e PackEntry) *shardSet {
	set := &shardSet{found: map[int]*shard.Reader{}}
	found, damaged := set.found, &set.damaged
	shapes := map[shard.Shape]int{}
	for _, from := range r.places {
		for i := range e.Geometry.N() {
			s, err := from.open(e, i)
			if errors.Is(err, shard.ErrNotFound) {
				continue
			}
			set.files++
			h := shard.Header{}
			if err == nil {
				h = s.Header()
			}
			if err != nil || h.Ring != r.table.Head.Ring || h.Geometry != e.Geometry {
				damaged.Add(1)
				r.cfg.Log.Error("shard file left out", "dir", from.name, "encode", e.Encode, "shard", i, "err", err)
			}
			if err != nil {
				continue
			}
			if found[i] != nil || h.Ring != r.table.Head.Ring || h.Geometry != e.Geometry {
				_ = s.Close()
				continue
			}
			found[i] = s
			shapes[h.Shape()]++
		}
	}
	var most shard.Shape
	for shape, n := range shapes {
		if n > shapes[most] {
			most = shape
		}
	}
	for i, s := range found {
		if s.Header().Shape() != most {
			damaged.Add(1)
			_ = s.Close()
			delete(found, i)
		}
	}
	return set
}

// openPack opens a pack from its shards. The caller closes the pack before the shards.
func (r *run) openPack(ctx context.Context, e PackEntry, set *shardSet) (*erasure.PackReader, error) {
	if len(set.found) < e.Geometry.K {
		return nil, fmt.Errorf("%d of %d shards found: %w", len(set.found), e.Geometry.K, erasure.ErrTooFewShards)
	}
	spec := erasure.PackSpec{
		Ring: r.table.Head.Ring, Pack: e.Pack, Encode: e.Encode, Geometry: e.Geometry,
		Keys: []erasure.PackKey{erasure.PackKey(e.Key)}, Sources: make([]erasure.Source, e.Geometry.N()), Codec: &r.codec,
		OnBad: func(int, error) { set.damaged.Add(1) },
	}
	for i, s := range set.found {
		h := s.Header()
		spec.CellBytes, spec.BlockBytes, spec.StreamBytes = h.CellBytes, h.BlockBytes, h.StreamBytes
		spec.Sources[i].Shard = erasure.LocalSource(s)
	}
	return erasure.OpenPack(ctx, spec)
}

// instances writes the living versions of the pack and notes in got how far it came.
func (r *run) instances(ctx context.Context, e PackEntry, set *shardSet, want selection, got *result) error {
	if e.Closed() {
		return errClosed
	}
	p, err := r.openPack(ctx, e, set)
	if err != nil {
		return err
	}
	defer p.Close()
	m, err := p.Manifest(ctx, 0)
	if err != nil {
		return err
	}
	got.reading, r.opened[e.Pack] = &reading{PackEntry: e}, true
	at := origin{m.StudyInstanceUID, want.filed, r.table.Head.Strays || want.newer != nil}
	if r.cfg.Store != nil { // the first arrival decides the study's patient
		slices.SortStableFunc(m.Instances, byArrival)
	}
	var bad error
	for i := range m.Instances {
		in := &m.Instances[i]
		wanted, err := r.wants(ctx, e.Pack, at.study, in, want)
		if wanted {
			err = r.instance(ctx, p, at, in)
		}
		if wanted && err == nil && want.newer != nil {
			want.newer[in.Version] = true
			r.countOutside(ctx, in)
		}
		var failed *writeError
		if errors.As(err, &failed) || ctx.Err() != nil {
			return err
		}
		if err != nil {
			if bad == nil {
				got.reading.failed = map[[32]byte]bool{}
			}
			bad, got.reading.failed[in.Version] = errors.Join(bad, err), true
			continue
		}
		got.done++
	}
	return bad
}

var (
	errDigest = errors.New("the SHA-256 digest differs from that of the received instance")
	errClosed = errors.New("the backup lacks this pack's key, because the node could not decrypt it; try an older backup")
)

// instance writes one instance of a pack, unless it is there.
func (r *run) instance(ctx context.Context, p *erasure.PackReader, at origin, in *erasure.ManifestInstance) error {
	done, err := r.file(ctx, at, in, erasure.NewDataSet(packed{p, in}, in.Size, in.Digest))
	if err == nil {
		r.count(done, in)
	}
	return err
}

func (r *run) count(done outcome, in *erasure.ManifestInstance) {
	if _, journalled := r.given[in.Version]; journalled {
		r.given[in.Version] = true
	}
	if done.there {
		r.report.There++
	}
	if done.corrected {
		r.report.Corrected++
	}
	r.report.Instances++
	r.report.Bytes += in.Size
}

// journals writes what was not sealed, and what packs should have had and did not give.
func (r *run) journals(ctx context.Context) error {
	unread := map[[32]byte]bool{}
	defer func() { r.report.Unread = len(unread) }()
	var left []*Journalled
	unlisted := r.eachJournalled(ctx, func(in *Journalled) error {
		if !r.given[in.Version] {
			left = append(left, in)
		}
		return nil
	})
	slices.SortStableFunc(left, func(a, b *Journalled) int { return byArrival(a.ManifestInstance, b.ManifestInstance) })
	for _, in := range left {
		if r.given[in.Version] {
			continue // by another journal
		}
		if lives, gone := r.table.Gone[in.Version]; gone && lives.IsZero() && !in.Again {
			continue // deleted while the journal's node was down
		}
		done, err := r.journalled(ctx, in)
		var failed *writeError
		if errors.As(err, &failed) || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
		if err != nil {
			r.cfg.Log.Error("journalled instance could not be rescued from this directory", "version", fmt.Sprintf("%x", in.Version[:8]), "err", err)
			if p := r.lost[in.Pack]; p == nil || p.lost == nil { // else it is among LostInstances
				unread[in.Version] = true
			}
			continue
		}
		delete(unread, in.Version)
		if r.lost[in.Pack] == nil {
			r.countUnsealed(&in.ManifestInstance)
		}
		r.makeUp(in.Pack, in.PackLeft)
		r.report.Journalled++
		r.count(done, &in.ManifestInstance)
	}
	return unlisted
}

// makeUp takes an instance that a journal or an earlier pack has supplied off the loss of its pack.
// packLeft is as in Journalled.
func (r *run) makeUp(pack place.PackID, packLeft func() (int, error)) {
	p := r.lost[pack]
	if p == nil || p.lost == nil {
		return
	}
	if !p.counted && len(p.read) == 0 && packLeft != nil { // the table counts deleted instances too
		if left, err := packLeft(); err == nil {
			p.lost.Lost = min(p.lost.Lost, left)
		}
	}
	p.counted = true
	if p.lost.Lost--; p.lost.Lost <= 0 {
		p.lost = nil
	}
}

func (r *run) eachJournalled(ctx context.Context, f func(*Journalled) error) error {
	if r.cfg.Journals == nil {
		return nil
	}
	for in, err := range r.cfg.Journals {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("read journals: %w", err)
		}
		if err := f(in); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) journalled(ctx context.Context, in *Journalled) (outcome, error) {
	from, err := in.Open()
	if err != nil {
		return outcome{}, err
	}
	defer from.Close()
	return r.file(ctx, origin{in.Study, filing{name: voucher.NameSum(in.PatientName)}, true}, &in.ManifestInstance, from)
}

// outcome is what became of an instance: its file was there already, and it leaves otherwise than it was received.
type outcome struct{ there, corrected bool }

// file writes a Part 10 file with the data set of from as it leaves, unless it is there.
func (r *run) file(ctx context.Context, at origin, in *erasure.ManifestInstance, from erasure.Object) (outcome, error) {
	out, err := r.leaving(ctx, at.study, in, from)
	if err != nil {
		return outcome{}, err
	}
	if r.cfg.Store != nil {
		return outcome{corrected: out.corrected}, r.give(ctx, at, in, out)
	}
	meta := dicom.AppendMeta(nil, in.SOPClassUID, out.uid, in.TransferSyntaxUID, dul.ImplementationClassUID, dul.ImplementationVersion, "")
	fs := r.cfg.FS
	base := fs.PathJoin(FileName(out.study), FileName(out.series), FileName(out.uid))
	name := base + ".dcm"
	decided, other := r.table.amended.names[out.uid]
	further := other && decided != in.Version || exists(fs, fs.PathJoin(r.cfg.Out, name)) && !r.holds(name, int64(len(meta)), out)
	if further {
		name = fmt.Sprintf("%s-%x.dcm", base, out.digest[:8])
	}
	if r.holds(name, int64(len(meta)), out) {
		return outcome{true, out.corrected}, nil
	}
	if further {
		r.report.Further++
	}
	return outcome{corrected: out.corrected}, r.write(name, func(w io.Writer) error {
		if _, err := w.Write(meta); err != nil {
			return &writeError{name, err}
		}
		return out.compared(w, name)
	})
}

// compared writes the data set and fails when it is not the one that it should be.
func (l *leaving) compared(w io.Writer, name string) error {
	to := &digesting{w: w, name: name, sum: sha256.New()}
	if err := l.copy(to); err != nil {
		return err
	}
	if [32]byte(to.sum.Sum(nil)) != l.digest && !plant.Is(plant.RescuedDigestNotCompared) {
		return errDigest
	}
	return nil
}

// holds reports whether the file is there and has the data set behind skip bytes.
func (r *run) holds(name string, skip int64, out leaving) bool {
	f, err := r.cfg.FS.Open(r.cfg.FS.PathJoin(r.cfg.Out, name))
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() != skip+out.size {
		return false
	}
	sum := sha256.New()
	_, err = io.Copy(sum, io.NewSectionReader(f, skip, out.size))
	return err == nil && [32]byte(sum.Sum(nil)) == out.digest
}

// FileName returns the UID as a name for a file. What is no UID, which could lead out of the directory, becomes its hash.
func FileName(uid string) string {
	if uid != "" && len(uid) <= 64 && uid[0] != '.' && strings.Trim(uid, "0123456789.") == "" {
		return uid
	}
	return fmt.Sprintf("no-uid-%x", sha256.Sum256([]byte(uid)))[:32]
}
