package catalog

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"osteon/raft/ring"
)

// This file keeps indexes that programs before this one did not know. They follow from the rows of studies alone. metaIndexed says up to
// which log entry they were kept and by which rules: where that is not the last applied entry, an older program has applied in between, or
// written the snapshot, and the indexes are made anew before the database is used.

// indexesVersion is the version of the rules by which the tables below are made; see names.go.
const indexesVersion = 1

const (
	metaIndexed = "indexed"
	// reindexBytes is what one batch of a rebuild holds.
	reindexBytes = 4 << 20
)

func appendIndexed(e ring.Entry) []byte {
	return binary.LittleEndian.AppendUint64([]byte{rowVersion, indexesVersion}, e.Index)
}

// indexed reports whether the indexes are those of the entry at applied.
func indexed(r pebble.Reader, applied uint64) (bool, error) {
	v, err := readKey(r, keyMeta(metaIndexed))
	return applied == 0 || string(v) == string(appendIndexed(ring.Entry{Index: applied})), err
}

// reindex makes the indexes anew where they are not those of the applied state. A crash in between begins it again.
func reindex(db *database, applied uint64) error {
	if ok, err := indexed(db, applied); ok || err != nil {
		return err
	}
	return db.guarded(func() error { return rebuild(db, applied) })
}

func rebuild(db *database, applied uint64) error {
	first := keyOf(tableByTerm)
	if err := db.DeleteRange(first, after(first), pebble.NoSync); err != nil {
		return fmt.Errorf("clear the indexes of the catalog: %w", err)
	}
	if err := plainNames(db); err != nil {
		return err
	}
	rows := keyOf(tableStudy)
	iter, err := db.NewIter(&pebble.IterOptions{LowerBound: rows, UpperBound: after(rows)})
	if err != nil {
		return fmt.Errorf("read the studies of the catalog: %w", err)
	}
	defer iter.Close()
	batch := db.NewBatch()
	defer func() { batch.Close() }()
	studies := 0
	for valid := iter.First(); valid; valid = iter.Next() {
		uid, _ := keyStringAt(iter.Key(), 0)
		row, err := decodeStudyRow(uid, iter.Value())
		if err != nil {
			return err
		}
		// Others have not been searchable yet. A study of which everything was rejected since still is, to those who see that.
		if known, err := readKey(db, keyIndex(tableByDate, row.date(), uid)); err != nil {
			return err
		} else if known == nil {
			continue
		}
		studies++
		for _, key := range row.indexes() {
			if err := batch.Set(key, nil, nil); err != nil {
				return fmt.Errorf("index a study: %w", err)
			}
		}
		if batch.Len() >= reindexBytes {
			if err := batch.Commit(pebble.NoSync); err != nil {
				return fmt.Errorf("index the catalog: %w", err)
			}
			batch.Close()
			batch = db.NewBatch()
		}
	}
	if err := firstError(iter.Error(), batch.Set(keyMeta(metaIndexed), appendIndexed(ring.Entry{Index: applied}), nil)); err != nil {
		return fmt.Errorf("index the catalog: %w", err)
	}
	if err := batch.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("index the catalog: %w", err)
	}
	db.log.Info("catalog indexed anew for this version", "studies", studies)
	return nil
}

// plainNames gives the keys of the indexes by name the letters that queries look for.
func plainNames(db *database) error {
	batch := db.NewBatch()
	defer batch.Close()
	for _, t := range []table{tableByName, tablePatientByName} {
		prefix := keyOf(t)
		iter, err := db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
		if err != nil {
			return fmt.Errorf("read the names of the catalog: %w", err)
		}
		for valid := iter.First(); valid && err == nil; valid = iter.Next() {
			name, rest, ok := cutKeyString(iter.Key()[len(prefix):])
			plain := plainLetters(name)
			if !ok || plain == name {
				continue
			}
			key := append(appendKeyString(keyOf(t), plain), rest...)
			err = firstError(batch.Delete(iter.Key(), nil), batch.Set(key, iter.Value(), nil))
		}
		if err = firstError(err, iter.Close()); err != nil {
			return fmt.Errorf("read the names of the catalog: %w", err)
		}
	}
	if err := batch.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("index the names of the catalog: %w", err)
	}
	return nil
}
