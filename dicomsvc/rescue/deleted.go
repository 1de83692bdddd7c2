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

// This file decides whether a copy of an instance was deleted. The table or the catalog may be the
// newer one, so a deletion counts if either knows it. A version lives again if it arrived after its
// last deletion, and no tombstone covers it.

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

// erased reports whether a version that the catalog lacks would be in limbo.
func (r *run) erased(ctx context.Context, study string, in *erasure.ManifestInstance) (bool, error) {
	if !r.table.Gone[in.Version].IsZero() { // a person has let it in again
		return false, nil
	}
	uids := []string{study, in.SeriesInstanceUID, in.SOPInstanceUID}
	if slices.ContainsFunc(uids, func(uid string) bool { return r.tombstones[catalog.TombstoneOf(r.cfg.Catalog, uid)] }) {
		return true, nil
	}
	return r.cfg.Catalog.Erased(ctx, uids...)
}

// isNew reports whether an instance of a pack outside the table is neither deleted nor in a pack that
// was read. Such a pack may also be one that the ring had given up.
func (r *run) isNew(ctx context.Context, pack place.PackID, study string, in *erasure.ManifestInstance) (bool, error) {
	rec, err := r.recordOf(ctx, in.Version)
	if err != nil || !rec.deleted.IsZero() && !in.Provenance.At.After(rec.deleted) {
		return false, err
	}
	if l := rec.located; l != nil {
		return l.State != catalog.VersionLimbo && (l.Pack == pack || !r.opened[l.Pack]), nil
	}
	erased, err := r.erased(ctx, study, in)
	return !erased && err == nil, err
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
	if erased, err := r.erased(ctx, in.Study, &in.ManifestInstance); erased || err != nil {
		return nil, err
	}
	return &now, nil
}
