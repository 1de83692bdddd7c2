package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// The package comment describes these tables and indexes.
const (
	tableFormat = 'f'
	tableOwn    = 'o'
	tableLog    = 'l'
	tableEntry  = 'e'
	tableKept   = 'k'
	tableCursor = 'c'
	tableIndex  = 'i'

	byAddsTo    = 'a'
	byPatient   = 'p'
	byStudy     = 's'
	byUser      = 'u'
	byEmergency = 'g'
	byTime      = 't'

	prefixBytes = 2 + 8
	placeBytes  = 8 + 8 + 8
)

// A term stands for a name in a key. Readers compare the name itself, so a collision does no harm.
type term [8]byte

func termOf(name string) term {
	sum := sha256.Sum256([]byte(name))
	return term(sum[:8])
}

func logKey(id term) []byte { return append([]byte{tableLog}, id[:]...) }

func entryKey(id term, index int64) []byte {
	return appendIndex(append(append(make([]byte, 0, 17), tableEntry), id[:]...), index)
}

func appendIndex(b []byte, index int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(index))
}

func indexPrefix(kind byte, name string) []byte {
	t := termOf(name)
	return append(append(make([]byte, 0, prefixBytes+placeBytes), tableIndex, kind), t[:]...)
}

// addsPrefix begins the keys of the entries that add counts to one record.
func addsPrefix(id term, index int64) []byte {
	return appendIndex(append([]byte{tableIndex, byAddsTo}, id[:]...), index)
}

// pointsAt returns the entry that an index key points at. Every such key ends with its log ID and
// index, as does the key of the entry itself.
func pointsAt(key []byte) (id term, index int64, ok bool) {
	if len(key) <= 16 {
		return term{}, 0, false
	}
	end := key[len(key)-16:]
	index = int64(binary.BigEndian.Uint64(end[8:]))
	return term(end[:8]), index, index >= 0
}

// indexKeys returns the distinct index keys of an entry.
func indexKeys(id term, index int64, r *Record) [][]byte {
	place := appendIndex(append(appendTime(make([]byte, 0, placeBytes), r.Time), id[:]...), index)
	if r.AddsTo != nil {
		return [][]byte{append(addsPrefix(id, *r.AddsTo), place[8:]...)}
	}
	keys := append(make([][]byte, 0, 4), append(indexPrefix(byTime, ""), place...))
	if r.Emergency != "" {
		keys = append(keys, append(indexPrefix(byEmergency, ""), place...))
	}
	add := func(kind byte, name string) {
		if name != "" {
			keys = append(keys, append(indexPrefix(kind, name), place...))
		}
	}
	add(byUser, r.User)
	add(byUser, r.OnBehalfOf)
	for _, s := range r.Subjects {
		add(byPatient, s.Patient)
		add(byStudy, s.Study)
	}
	slices.SortFunc(keys, bytes.Compare)
	return slices.CompactFunc(keys, bytes.Equal)
}

// prefixEnd returns the first key after all that begin with prefix. No table is named 0xff.
func prefixEnd(prefix []byte) []byte {
	n := len(prefix)
	for prefix[n-1] == 0xff {
		n--
	}
	end := bytes.Clone(prefix[:n])
	end[n-1]++
	return end
}
