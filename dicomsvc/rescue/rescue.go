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
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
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
	// Rejected gets the instances that the ring did not show, in a folder for each reason. It must lie
	// outside Out. If it is empty, they are only counted.
	Rejected string
	// Store is given every instance instead of a file; Out gets the report only. What it says ErrRefused to is lost, anything else is tried again, and ends
	// the rescue when that does not help. If it returns ErrWithheld, the instance becomes a file. May be nil.
	Store func(ctx context.Context, in *Given) error
	// Original writes what was received, without corrections.
	Original bool
	// WithIssuer writes the patient's Issuer of Patient ID into the instances that lack it. Original
	// overrides it.
	WithIssuer bool
	// Journals yields what is left of nodes' journals, where these can be opened; may be nil. Run goes through it several times.
	Journals iter.Seq2[*Journalled, error]
	// Unopened names the other journals, for the report.
	Unopened []UnopenedJournal
	// Catalog is the newest catalog that is left; may be nil. It knows the issuers that an older table
	// lacks. With Vault, the packs that were sealed after the table are rescued too.
	Catalog *catalog.Reader
	Vault   *vault.Vault
	// CatalogApplied is the index of Catalog. CatalogAt is the ring time of its last decision, and is zero for a backup.
	CatalogApplied uint64
	CatalogAt      time.Time
	// CatalogOlder reports whether a table knows more than Catalog. Nil means that none does.
	CatalogOlder func(TableHead) bool
	// EarlierKeys returns the keys of the packs that the lost ones may have replaced. With an error it may
	// still return some. It may be nil, and is used only with Vault.
	EarlierKeys func(ctx context.Context, lost []place.PackID) (map[place.EncodeID]vault.Key, error)
	// Sites are those of the nodes whose directories tell them; may be nil.
	Sites map[place.NodeID]place.SiteID
	// Progress is told after each pack; may be nil.
	Progress func(*Report)
	Log      *slog.Logger
}

// Run writes everything that the shards give. What cannot be read is in the report, not in the error: that is of the table, of
// writing, or of ctx. The report says how far it came even then.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	r := newRun(cfg)
	table, err := OpenTable(cfg.Table)
	if err != nil {
		return r.report, err
	}
	r.table, table.Decided = table, r.decided
	r.tableNewer = cfg.CatalogOlder != nil && cfg.CatalogOlder(table.Head)
	if cfg.Catalog == nil || r.tableNewer { // a table does not name the release that wrote it
		cfg.Log.Warn("no catalog is as new as the key file; a key file from before version 1.0 does not record that a part of a study has expired, " +
			"so such images come back like others; if the file is that old, hide them again, or add a directory with a newer folder backup")
	}
	r.findStrays(ctx)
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
	if err := r.setApart(formerRejectedDir, ""); err != nil {
		return r.report, err
	}
	packs, unread := r.readPacks()
	r.patients.doubted = maps.Clone(r.suspects.check)
	r.scoutFault = r.scout(ctx, packs, unread, r.noteOrigins)
	if cfg.Store != nil { // what is sent cannot be taken back
		r.report.Withheld = map[string]int{}
		r.scoutFault = cmp.Or(r.scoutFault, r.scout(ctx, packs, unread, r.rehearse))
		r.needsIssuers, r.patients.bare = !cfg.WithIssuer && len(r.patients.sharedStudies()) > 0, nil
	}
	if err := r.walk(ctx, packs, unread); err != nil || r.scoutFault != nil {
		return r.report, cmp.Or(err, fmt.Errorf("look for rejection notes: %w", r.scoutFault))
	}
	r.reportLost(ctx)
	if cfg.CatalogApplied == table.Head.Applied && !cfg.CatalogAt.IsZero() && cfg.CatalogAt.Before(table.Head.Made) {
		r.report.Made = cfg.CatalogAt // a table from a dead node's catalog has the time of the rescue
	}
	r.suspects.report(r.report)
	r.rejections.report(r.report)
	r.report.SharedIDs = r.patients.sharedStudies()
	r.report.KeysOnly = cfg.Catalog == nil && r.report.Rejected+len(r.report.Expired) > 0
	r.report.UnknownShards = max(0, r.files-r.used)
	text, err := json.MarshalIndent(r.report, "", "  ")
	if err == nil {
		err = r.write(cfg.FS.PathJoin(cfg.Out, "report.json"), func(w io.Writer) error {
			_, err := w.Write(append(text, '\n'))
			return err
		})
	}
	return r.report, err
}

func newRun(cfg Config) *run {
	return &run{
		cfg: cfg, report: &Report{Lost: []LostPack{}, Unopened: cfg.Unopened}, given: map[[32]byte]bool{},
		listed: map[place.EncodeID]*listed{}, lost: map[place.PackID]*listed{}, opened: map[place.PackID]bool{},
		taken: map[[32]byte]bool{}, movedOut: map[[32]byte]bool{}, underTombstone: map[[32]byte]bool{},
		tombstones: map[[32]byte]bool{}, strays: map[[32]byte]bool{}, suspects: newSuspects(),
		rejections: newRejections(), patients: newPatients(),
	}
}

// walk gives back the instances of all sources. unread is the error of readPacks.
func (r *run) walk(ctx context.Context, packs []*listed, unread error) error {
	return firstError(
		func() error { return r.packs(ctx, packs, unread) },
		func() error { return r.resealed(ctx) },
		func() error { return r.journals(ctx) },
	)
}

// A looker is shown an instance.
type looker func(context.Context, origin, *erasure.ManifestInstance, erasure.Object) error

// scout walks through the sources without giving anything back, and shows look each instance.
func (r *run) scout(ctx context.Context, packs []*listed, unread error, look looker) error {
	cfg := r.cfg
	cfg.Store, cfg.Progress, cfg.Log = nil, nil, slog.New(slog.DiscardHandler) // the real walk meets the same faults
	s := newRun(cfg)
	s.table, s.tableNewer, s.places, s.given = r.table, r.tableNewer, r.places, maps.Clone(r.given)
	s.listed, s.tombstones, s.report.Made, s.look = r.listed, r.tombstones, r.report.Made, look
	return s.walk(ctx, packs, unread)
}

// noteOrigins finds the rejection notes and the first instance of each study, which may lie in a
// later source than the instances they affect.
func (r *run) noteOrigins(ctx context.Context, at origin, in *erasure.ManifestInstance, from erasure.Object) error {
	if err := r.readNote(ctx, at.study, in, from); err != nil || r.cfg.Original && r.cfg.Store == nil {
		return err
	}
	return r.noteFounder(ctx, at, in, from)
}

// decided notes which studies are held or expired, which images are moved or rejected, and which
// UIDs are erased.
func (r *run) decided(entry []byte) error {
	batch, err := catalog.DecodeNote(entry)
	if err != nil {
		r.cfg.Log.Warn("records of another release cannot be read; the report may omit studies that are on hold", "err", err)
		return nil
	}
	for _, c := range batch.Commands {
		if !r.cfg.Original {
			r.suspects.decided(c)
		}
		switch c := c.(type) {
		case catalog.Hold:
			if len(r.report.Held) < lostMax {
				r.report.Held = append(r.report.Held, c.Target)
			}
		case catalog.CarryCorrection:
			if c.Record.Image {
				r.movedOut[c.Record.Version] = true
			}
		case catalog.Reject:
			r.rejections.add(c.Removal, cause{reason: c.Reason, isApplied: !r.tableNewer})
		case catalog.PutSetting:
			if study, ok := strings.CutPrefix(c.Key, setting.Hidden.Prefix()); ok && len(c.Value) > 0 {
				r.report.Expired, r.rejections.expired[study] = append(r.report.Expired, study), true
			}
		case catalog.Tombstone:
			if r.cfg.Catalog != nil {
				r.tombstones[c.UIDHash] = true
			}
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

	listed     map[place.EncodeID]*listed
	lost       map[place.PackID]*listed // those that their own shards did not give whole
	opened     map[place.PackID]bool    // those whose instances were read, or are in the plan
	outside    outside
	suspects   suspects
	rejections rejections
	patients   patients
	tableNewer bool // than the catalog
	// look is set in the run of scout, and gets each instance in place of a file.
	look looker
	// needsIssuers says that only a restored ring may get anything. See ErrSharedIDs.
	needsIssuers bool
	// scoutFault says why a rejection note may have been found too late.
	scoutFault error
	// tombstones are those of the table, and underTombstone the versions of Report.UnderDeletedUIDs.
	tombstones, underTombstone map[[32]byte]bool
	// strays are the versions that name another patient than their study.
	strays map[[32]byte]bool
	// movedOut are the versions that were moved singly to another study.
	movedOut map[[32]byte]bool
	// taken holds the versions that packs outside the table have supplied. Two attempts may have
	// sealed them.
	taken map[[32]byte]bool
	gap   gap
	// unsure is set once it is no longer known which instances a pack has supplied.
	unsure bool
}
