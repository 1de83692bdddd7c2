package studyindex

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
)

const (
	keyGroup  = 0xf0
	kindStudy = 0x10
	kindCard  = 0x12
	// KindDictionary is the second byte of the keys whose values AddCounts joins.
	KindDictionary = 0x13
	kindOrder      = 0x14
	kindWord       = 0x15
	kindTail       = 0x16
)

// Bounds returns the range of all keys of the index.
func Bounds() (lower, upper []byte) {
	return []byte{keyGroup, kindStudy}, []byte{keyGroup, kindTail + 1}
}

func keyOf(kind byte, f Field, text string) []byte {
	return append(append(make([]byte, 0, 3+len(text)+refBytes), keyGroup, kind, byte(f)), text...)
}

func keyStudy(uid string) []byte { return append([]byte{keyGroup, kindStudy}, uid...) }

// keyOrder returns the start of the keys with a sort text. The cards themselves are in date order.
func keyOrder(f Field, text string) []byte {
	if f == Date {
		return []byte{keyGroup, kindCard}
	}
	return keyOf(kindOrder, f, text)
}

func (c *Card) keyIn(order Field, r ref) []byte { return r.append(keyOrder(order, c.sortText(order))) }

// A span is the keys from lower to before upper.
type span struct{ lower, upper []byte }

func spanOf(prefix []byte) span {
	upper := slices.Clone(prefix)
	for upper[len(upper)-1] == 0xff {
		upper = upper[:len(upper)-1]
	}
	upper[len(upper)-1]++
	return span{prefix, upper}
}

// behind returns the smallest key after key.
func behind(key []byte) []byte { return slices.Concat(key, []byte{0}) }

func (p period) span(prefix []byte) span {
	return span{p.first.append(slices.Clip(prefix)), behind(p.last.append(slices.Clip(prefix)))}
}

// isListed reports whether the card has rows for a field. Nobody looks for these two when empty.
func (c *Card) isListed(f Field) bool { return c != nil && (c[f] != "" || f != Odd && f != StudyID) }

// rows returns the rows that belong to the card alone.
func (c *Card) rows() map[string][]byte {
	if c == nil {
		return nil
	}
	r, rows := c.ref(), make(map[string][]byte, 32)
	rows[string(keyStudy(c[UID]))] = r.append(nil)
	rows[string(c.keyIn(Date, r))] = c.encode()
	for f := Name; f <= Odd; f++ {
		if c.isListed(f) {
			rows[string(c.keyIn(f, r))] = []byte{}
		}
	}
	addTail := func(kind byte, f Field, tail, value string) {
		rows[string(r.append(keyOf(kind, f, clip(tail, tailBytesMax)+"\x00")))] = []byte(value)
	}
	for _, f := range []Field{ID, Accession} {
		for i, text := range c.Values(f) {
			if i > 0 {
				addTail(kindWord, f, inKey(text), "")
			}
			for at := stride; at < len(text); at += stride {
				addTail(kindTail, f, inKey(text[at:]), "")
			}
		}
	}
	rest := letters(c[Name])
	for word := range strings.SplitSeq(c[Name], " ") {
		size := len(letters(word))
		for at, kind := 0, byte(kindWord); at < size; at, kind = at+stride, kindTail {
			addTail(kind, Name, rest[at:], clip(c[Name][1:]+"\x00", headBytes))
		}
		rest = rest[size:]
	}
	return rows
}

// A Store holds rows. A nil value is no row.
type Store struct {
	Get func(key []byte) ([]byte, error)
	Set func(key, value []byte)
}

// storedCard returns the card of a study, or nil.
func storedCard(get func([]byte) ([]byte, error), uid string) (*Card, error) {
	r, err := get(keyStudy(uid))
	if r == nil || err != nil {
		return nil, err
	}
	row, err := get(append(keyOrder(Date, ""), r...))
	c := new(Card)
	return c, cmp.Or(err, c.decode(row))
}

// Replace makes now the card of a study. A nil card removes every trace of the study.
func Replace(s Store, uid string, now *Card) error {
	was, err := storedCard(s.Get, uid)
	if err != nil || was != nil && now != nil && *was == *now {
		return err
	}
	old := was.rows()
	for key, value := range now.rows() {
		if before, ok := old[key]; !ok || !bytes.Equal(before, value) {
			s.Set([]byte(key), value)
		}
		delete(old, key)
	}
	for key := range old {
		s.Set([]byte(key), nil)
	}
	for f := Description; f <= Day && err == nil; f++ {
		if was == nil || now == nil || was[f] != now[f] {
			err = cmp.Or(s.count(was, f, -1), s.count(now, f, 1))
		}
	}
	return err
}

func (s Store) count(c *Card, f Field, n int) error {
	if !c.isListed(f) {
		return nil
	}
	key := keyOf(KindDictionary, f, c[f])
	row, err := s.Get(key)
	if err != nil {
		return err
	}
	row, err = AddCounts(row, encodeCount(n))
	s.Set(key, row)
	return err
}

// AddCounts adds two values of a row in a dictionary. It returns nil for zero.
func AddCounts(a, b []byte) ([]byte, error) {
	x, errA := decodeCount(a)
	y, errB := decodeCount(b)
	return encodeCount(x + y), cmp.Or(errA, errB)
}

func encodeCount(n int) []byte {
	if n == 0 {
		return nil
	}
	return binary.AppendVarint([]byte{rowVersion}, int64(n))
}

func decodeCount(row []byte) (int, error) {
	if len(row) == 0 {
		return 0, nil
	}
	n, size := binary.Varint(row[1:])
	if row[0] != rowVersion || size <= 0 {
		return 0, ErrDamaged
	}
	return int(n), nil
}
