package studyindex

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
)

// ErrSpent ends a search that has used up the work that Allow gave it.
var ErrSpent = errors.New("the search has read as much as it may")

// An Iterator moves over a snapshot of the store.
type Iterator interface {
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	Next() bool
	Prev() bool
	Key() []byte
	Value() []byte
	Error() error
}

// An Index reads one snapshot, and belongs to one goroutine. Without iterators it has only the
// studies in Changed.
type Index struct {
	// Lists and Cards are two iterators over the snapshot.
	Lists, Cards Iterator
	// Examine is called for each seek and step. Its error ends the search.
	Examine func() error
	// Changed has the present card of each study whose rows are out of date, or nil if it has none.
	Changed map[string]*Card
	// Scanner, if set, answers Find in place of the fields above.
	Scanner *Scanner

	work, workMax int
	err           error // the first; nothing is read after it
}

// Allow bounds the rest of the running search to the work of so many seeks.
func (x *Index) Allow(seeks int) { x.workMax = x.work + seeks*seekCost }

func (x *Index) fail(err error) {
	if x.err == nil {
		x.err = err
	}
}

func (x *Index) spend(work int) bool {
	if x.work += work; x.workMax > 0 && x.work > x.workMax {
		x.fail(ErrSpent)
	}
	x.fail(x.Examine())
	return x.err == nil
}

// A direction is the way in which keys are read.
type direction bool

const forward, backward direction = false, true

// scan visits the rows of a span, and reports whether it came to the end. visit must not scan.
func (x *Index) scan(s span, way direction, visit func(key, value []byte) bool) bool {
	it := x.Lists
	if it == nil || !x.spend(seekCost) {
		return it == nil
	}
	seek, start, step := it.SeekGE, s.lower, it.Next
	if way == backward {
		seek, start, step = it.SeekLT, s.upper, it.Prev
	}
	for ok := seek(start); ok; ok = step() {
		key := it.Key()
		if way == forward && bytes.Compare(key, s.upper) >= 0 || way == backward && bytes.Compare(key, s.lower) < 0 {
			break
		}
		if !visit(key, it.Value()) || !x.spend(1) {
			return false
		}
	}
	x.fail(it.Error())
	return x.err == nil
}

// first returns the first key of a span, or nil.
func (x *Index) first(s span) (found []byte) {
	x.scan(s, forward, func(key, _ []byte) bool {
		found = slices.Clone(key)
		return false
	})
	return found
}

// get returns a value that is valid until the next call, or nil.
func (x *Index) get(key []byte) []byte {
	if x.Cards == nil || !x.spend(seekCost) {
		return nil
	}
	if x.Cards.SeekGE(key) && bytes.Equal(x.Cards.Key(), key) {
		return x.Cards.Value()
	}
	x.fail(x.Cards.Error())
	return nil
}

// refIn returns the ref at the end of a key.
func (x *Index) refIn(key []byte) ref {
	if len(key) < refBytes {
		x.fail(ErrDamaged)
		return ref{}
	}
	key = key[len(key)-refBytes:]
	return ref{binary.BigEndian.Uint64(key) >> 16, binary.BigEndian.Uint64(key[5:]) & hashMax}
}

// dictionary visits the texts of a field from low to the last one that begins with high.
func (x *Index) dictionary(f Field, low, high string, way direction, visit func(stored string, studies int) bool) {
	s := span{keyOf(KindDictionary, f, low), spanOf(keyOf(KindDictionary, f, high)).upper}
	x.scan(s, way, func(key, row []byte) bool {
		studies, err := decodeCount(row)
		x.fail(err)
		return visit(string(key[3:]), studies)
	})
}

// Count returns the number of studies.
func (x *Index) Count() (n int, err error) {
	x.dictionary(Modalities, "", "", forward, func(_ string, studies int) bool {
		n += studies
		return true
	})
	x.eachChange(func(_ *Card, sign int) { n += sign })
	return n, x.err
}

// eachChange visits the outdated cards with -1, and their replacements with 1.
func (x *Index) eachChange(visit func(c *Card, sign int)) {
	get := func(key []byte) ([]byte, error) { return x.get(key), nil }
	for uid, now := range x.Changed {
		was, err := storedCard(get, uid)
		if x.fail(err); was != nil {
			visit(was, -1)
		}
		if now != nil {
			visit(now, 1)
		}
	}
}

// SkipDays passes over whole days, from the date to back towards the date from, as long as they have
// at most so many studies. It returns the day to go on with and the number of studies before it.
// counts selects studies by the original of their Day.
func (x *Index) SkipDays(from, to string, most int, counts func(original string) bool) (day string, skipped int, err error) {
	changes := map[string]int{}
	x.eachChange(func(c *Card, sign int) {
		if day, original := Day.split(c[Day]); counts(original) && day <= cmp.Or(to, day) {
			changes[day] += sign
		}
	})
	changed, sum := slices.Sorted(maps.Keys(changes)), 0
	x.dictionary(Day, from, to, backward, func(stored string, studies int) bool {
		next, original := Day.split(stored)
		for n := len(changed); n > 0 && changed[n-1] > next; n-- {
			sum, changed = sum+changes[changed[n-1]], changed[:n-1]
		}
		if next != day {
			if sum > most {
				return false
			}
			day, skipped = next, sum
		}
		if counts(original) {
			sum += studies
		}
		return true
	})
	return cmp.Or(day, to), skipped, x.err
}
