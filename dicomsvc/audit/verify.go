package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/cockroachdb/pebble/v2"
)

// A Report is the result of Verify.
type Report struct {
	// Heads are the logs as Verify saw them.
	Heads []Head
	// Entries is the number of entries that match their hashes.
	Entries int64
	// Problems has the first problem of each log.
	Problems []Problem
}

// A Problem is a difference between what a Store holds and what it should hold.
type Problem struct {
	// Log is empty, and Index is -1, if the problem is not in one log or one entry.
	Log   string `json:"log"`
	Index int64  `json:"index"`
	What  string `json:"what"`
}

// Verify hashes all entries again, and checks the stored hashes, the heads and the indexes against
// them. If it finds no problem, Root and List are true to the entries. Someone who holds the node's
// keys can rewrite a whole log consistently, so the caller must also compare Root with checkpoints
// that other nodes keep.
//
// Verify reads a snapshot, so other calls go on beside it.
func (s *Store) Verify(ctx context.Context) (Report, error) {
	v := verifier{seed: maphash.MakeSeed(), sums: map[term]uint64{}, stop: func() error { return s.interrupted(ctx) }}
	err := s.view(func(db pebble.Reader) error { return v.store(db) })
	if errors.Is(err, ErrDamaged) {
		v.report.Problems, err = append(v.report.Problems, Problem{Index: -1, What: err.Error()}), nil
	}
	return v.report, err
}

// A verifier checks indexes in constant memory for each log. It adds up a hash of every key that
// the entries call for, and subtracts a hash of every key that exists. The seed is random, so
// nobody can prepare wrong keys with the right sum.
type verifier struct {
	seed   maphash.Seed
	sums   map[term]uint64
	stop   func() error
	report Report
}

func (v *verifier) store(db pebble.Reader) error {
	logs, err := readLogs(db)
	if err != nil {
		return err
	}
	v.report.Heads = headsOf(logs)
	var sound []*logState
	for _, l := range logs {
		v.sums[l.id] = 0
		index, what, err := v.log(db, l)
		switch {
		case errors.Is(err, ErrDamaged):
			what = err.Error()
		case err != nil:
			return err
		case what == "":
			sound = append(sound, l)
			continue
		}
		v.report.Problems = append(v.report.Problems, Problem{l.name, index, what})
	}
	strays := 0
	err = scanPrefix(db, []byte{tableIndex}, func(key, _ []byte) error {
		id, _, _ := pointsAt(key)
		if sum, known := v.sums[id]; known {
			v.sums[id] = sum - maphash.Bytes(v.seed, key)
		} else {
			strays++
		}
		return v.stop()
	})
	if err != nil {
		return err
	}
	for _, l := range sound {
		if v.sums[l.id] != 0 {
			v.report.Problems = append(v.report.Problems, Problem{l.name, -1, "the indexes do not match the entries, so lists can be wrong"})
		}
	}
	if strays > 0 {
		v.report.Problems = append(v.report.Problems, Problem{"", -1, fmt.Sprintf("%d index keys belong to a log that was removed", strays)})
	}
	return nil
}

// log returns the first problem of a log, or an empty text.
func (v *verifier) log(db pebble.Reader, l *logState) (index int64, what string, err error) {
	t, _ := decodeStart(l.start, l.first)
	index = l.first
	var hashes []byte
	err = scanPrefix(db, append([]byte{tableEntry}, l.id[:]...), func(key, value []byte) error {
		stored, entry := split(index, value)
		r, ok := decodeEntry(entry)
		hashes = t.add(hashes[:0], t.leafOf(entry, r.Last))
		switch order := bytes.Compare(key, entryKey(l.id, index)); {
		case order < 0 || index == l.size:
			what = "the store has an entry that is not part of the log"
		case order > 0:
			what = "the entry was removed"
		case !ok || !bytes.Equal(stored, hashes):
			what = "the entry was changed"
		}
		if what != "" {
			return errStop
		}
		for _, key := range indexKeys(l.id, index, &r) {
			v.sums[l.id] += maphash.Bytes(v.seed, key)
		}
		index++
		v.report.Entries++
		return v.stop()
	})
	switch {
	case err != nil || what != "":
		return index, what, err
	case index < l.size:
		return index, fmt.Sprintf("the log was cut: it ends after %d of %d entries", index, l.size), nil
	case t.root() != l.root() || t.size > 0 && !t.newest.Equal(l.newest):
		return -1, "the entries do not match the root of the log", nil
	}
	return -1, "", nil
}
