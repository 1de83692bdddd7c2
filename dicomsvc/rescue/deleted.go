package rescue

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// This file decides whether a copy of an instance was deleted. The table alone decides about its own
// packs and their successors. For other packs and for journals, a deletion counts if the table or
// the catalog knows it. A version lives again if it arrived after its last deletion, and did not
// stay in limbo.

// Deleted is Gone for a deletion of the catalog. With TableHead.Strays, it also records the time.
func (t *TableWriter) Deleted(d catalog.Deletion) error {
	if err := t.Gone(d.Version, d.Pack); err != nil || !t.strays {
		return err
	}
	return t.body(recordTime, binary.LittleEndian.AppendUint64(nil, uint64(d.At.UnixNano())))
}

// deletionTime reads the time that may follow the record of a deleted version.
func (t *Table) deletionTime(version [32]byte) error {
	b, err := t.optional(recordTime, 8)
	if b != nil {
		t.goneAt[[16]byte(version[:])] = int64(binary.LittleEndian.Uint64(b))
	}
	return err
}

// optional reads a record of version 3 that has a fixed size. It returns nil if another kind is next.
func (t *Table) optional(kind byte, size int) ([]byte, error) {
	if t.next != kind || !t.Head.Strays {
		return nil, nil
	}
	b, err := t.readBody()
	if err != nil {
		return nil, err
	}
	if len(b) != size {
		return nil, fmt.Errorf("%w: a record of kind %d has %d bytes", ErrTable, kind, len(b))
	}
	return b, t.kind()
}

// deletedAt returns when a version was last deleted. If the table does not record that, exact is
// false, and the time is the latest possible one.
func (t *Table) deletedAt(version [32]byte) (at time.Time, exact bool) {
	if ns, ok := t.goneAt[[16]byte(version[:])]; ok {
		return time.Unix(0, ns), true
	}
	return t.Head.Made, false
}

// deleted reports whether a version was deleted, and not stored again in one of packs.
func (r *run) deleted(version [32]byte, packs map[place.PackID]bool) bool {
	lives, gone := r.table.Gone[version]
	return gone && !packs[lives]
}

// A record is what the table and the catalog together say about a version.
type record struct {
	// located is nil unless the catalog has the version, from an arrival that is not deleted.
	located *catalog.Located
	// deleted is the time of its last deletion, or zero.
	deleted time.Time
}

// recordOf needs Config.Catalog.
func (r *run) recordOf(ctx context.Context, version [32]byte) (rec record, err error) {
	if rec.deleted, err = r.cfg.Catalog.DeletedAt(ctx, version); err != nil {
		return rec, err
	}
	l, err := r.cfg.Catalog.Find(ctx, version)
	if err == nil {
		rec.located = &l
	} else if !errors.Is(err, catalog.ErrNotFound) {
		return rec, err
	}
	lives, gone := r.table.Gone[version]
	if !gone {
		return rec, nil
	}
	at, later := r.table.deletedAt(version)
	if later = later || rec.deleted.IsZero(); !later && lives.IsZero() && !l.Pack.IsZero() {
		row, err := r.cfg.Catalog.Pack(ctx, l.Pack)
		later = err == nil && (r.listed[row.Encode] != nil || r.leftInGap(row))
	}
	if later && at.After(rec.deleted) {
		if rec.deleted = at; !l.Instance.ReceivedAt.After(at) {
			rec.located = nil
		}
	}
	return rec, nil
}

// entombed reports whether the table and the catalog have a tombstone that covers an instance. A
// person can lift a tombstone, so one in the catalog does not count if a newer table lacks it.
func (r *run) entombed(ctx context.Context, study string, in *erasure.ManifestInstance) (table, cat bool, err error) {
	uids := []string{study, in.SeriesInstanceUID, in.SOPInstanceUID}
	table = slices.ContainsFunc(uids, func(uid string) bool { return r.tombstones[catalog.TombstoneOf(r.cfg.Catalog, uid)] })
	cat, err = r.cfg.Catalog.Erased(ctx, uids...)
	return table, cat && (table || !r.tableNewer), err
}

// noteDeletedSince counts a rescued instance whose deletion only the catalog knows.
func (r *run) noteDeletedSince(ctx context.Context, in *erasure.ManifestInstance) {
	if r.cfg.Catalog == nil || r.tableNewer {
		return
	}
	if at, err := r.cfg.Catalog.DeletedAt(ctx, in.Version); err != nil {
		r.cfg.Log.Warn("later deletions not read from the catalog", "err", err)
	} else if !at.IsZero() && !in.Provenance.At.After(at) {
		r.report.DeletedSince++
	}
}

// isNew reports whether an instance of a pack outside the table is neither deleted nor in a pack that
// was read. Such a pack may also be one that the ring had given up.
func (r *run) isNew(ctx context.Context, pack place.PackID, study string, in *erasure.ManifestInstance) (bool, error) {
	rec, err := r.recordOf(ctx, in.Version)
	if err != nil || !rec.deleted.IsZero() && !in.Provenance.At.After(rec.deleted) {
		return false, err
	}
	// No pack has an instance from limbo. If one was there, or arrived under a tombstone, a person
	// has let it in.
	if l := rec.located; l != nil && (l.State != catalog.VersionLimbo || !r.tableNewer) {
		return l.Pack == pack || !r.opened[l.Pack], nil
	}
	inTable, inCatalog, err := r.entombed(ctx, study, in)
	covered := inCatalog || inTable && r.tableNewer
	if err != nil || !covered || inTable && in.Provenance.At.After(r.report.Made) {
		return err == nil, err
	}
	r.underTombstone[in.Version] = true
	r.report.UnderDeletedUIDs = len(r.underTombstone)
	return false, nil
}

// living returns a journal's instance with its present arrival and pack, or nil if it is deleted.
// The journal's node may have missed a deletion.
func (r *run) living(ctx context.Context, in *Journalled) (*Journalled, error) {
	lives, gone := r.table.Gone[in.Version]
	if r.cfg.Catalog == nil || in.Arrival.At.IsZero() {
		if gone && lives.IsZero() && !in.Again {
			return nil, nil
		}
		return in, nil
	}
	rec, err := r.recordOf(ctx, in.Version)
	if err != nil {
		return nil, err
	}
	now := *in
	if !in.Provenance.At.After(rec.deleted) {
		now.Provenance, now.Pack, now.PackLeft = in.Arrival, lives, nil
	}
	if l := rec.located; l != nil {
		if l.State == catalog.VersionLimbo {
			return nil, nil
		}
		return &now, nil
	}
	if at, _ := r.table.deletedAt(in.Version); !now.Provenance.At.After(rec.deleted) && (lives.IsZero() || rec.deleted.After(at)) {
		return nil, nil
	}
	inTable, inCatalog, err := r.entombed(ctx, in.Study, &in.ManifestInstance)
	if err != nil || inCatalog || inTable && r.tableNewer && lives.IsZero() {
		return nil, err
	}
	return &now, nil
}
