package catalog

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"osteon/raft/ring"
)

// tableDrafted exists only in drafts. It holds the keys of the rows that pending items changed.
const tableDrafted table = 0xff

func keyDrafted(row []byte) []byte { return append(keyOf(tableDrafted), row...) }

// Draft is With for more items than fit into memory: a private copy of the catalog on disk, to
// which pending items are added. The copy shares the catalog's files through hard links. It does
// not follow the log. A Draft belongs to one goroutine at a time; its readers are independent.
type Draft struct{ copy *Catalog }

// NewDraft returns a draft of the applied state. The caller closes it.
func (c *Catalog) NewDraft() (*Draft, error) {
	dir := c.scratchDir()
	from, err := c.use()
	if err != nil {
		return nil, err
	}
	defer from.release()
	if err := from.guarded(func() error { return from.Checkpoint(dir, pebble.WithFlushedWAL()) }); err != nil {
		return nil, fmt.Errorf("copy the catalog: %w", firstError(err, c.cfg.FS.RemoveAll(dir)))
	}
	db, err := c.openScratch(dir)
	if err != nil {
		return nil, err
	}
	applied, err := readApplied(db)
	if err != nil {
		return nil, firstError(err, db.release())
	}
	return &Draft{&Catalog{
		cfg: c.cfg, tables: c.tables, uids: c.uids, isDraft: true,
		db: db, applied: applied, advanced: make(chan struct{}),
	}}, nil
}

// Applied returns the index of the last log entry that the draft contains.
func (d *Draft) Applied() uint64 { return d.copy.Applied() }

// Add adds items behind the earlier ones, all or none. Adding an item twice changes nothing. The
// error wraps ErrInvalid for items that could not be added.
func (d *Draft) Add(items []AddItem) error {
	db, err := d.copy.use()
	if err != nil {
		return err
	}
	defer db.release()
	s := newState(db, d.copy.uids, d.copy.tables)
	defer s.close()
	if s.now, err = readTime(db); err != nil {
		return err
	}
	if err := s.addPending(items, func(v VersionID) { s.mark(keyDrafted(keyUnsealedID(v))) }); err != nil {
		return err
	}
	for uid := range s.studies {
		s.mark(keyDrafted(keyStudy(uid)))
	}
	for name := range s.series {
		s.mark(keyDrafted(keySeries(name.study, name.series)))
	}
	for key := range s.patients {
		s.mark(keyDrafted(keyPatient(key)))
	}
	return d.copy.commit(db, s, ring.Entry{Index: d.Applied()})
}

// Reader returns a reader of the draft as it is now. The caller closes it, before or after the draft.
func (d *Draft) Reader() (*Reader, error) { return d.copy.With(nil) }

// Close removes the draft from the disk as soon as its last reader is closed.
func (d *Draft) Close() error { return d.copy.Close() }

// drafted reports whether the pending items of a draft changed a row. A mark that cannot be read
// counts as set.
func (v *view) drafted(row []byte) bool {
	mark, err := v.get(keyDrafted(row))
	return mark != nil || err != nil
}

// draftedRecord is drafted for the lowest row of a search result, and false outside a draft.
func (v *view) draftedRecord(r *record) bool {
	switch {
	case !v.isDraft:
		return false
	case r.version != nil:
		return r.version.Provisional
	case r.series != nil:
		return v.drafted(keySeries(r.study.uid, r.series.uid))
	case r.study != nil:
		return v.drafted(keyStudy(r.study.uid))
	}
	return v.drafted(keyPatient(r.patient.key))
}
