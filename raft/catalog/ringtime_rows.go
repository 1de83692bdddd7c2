package catalog

import (
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// This file corrects the dates in the rows after ring time was set back.

// redatedAtOnce bounds the rows that one log entry reads.
const redatedAtOnce = 4096

// A redating corrects the dates of one row.
type redating struct {
	*state
	to       time.Time
	key, row []byte
}

// datedTables lists the rows that hold ring time. The list and its order belong to the rules of
// EditionTime. Requests come first: until the rest follows, other acts then count as later ones.
// tableDeleted keeps its dates, because it must stay later than the copies in the journals.
var datedTables = []struct {
	prefix []byte
	redate func(redating) error
}{
	{keyOf(tableRequest), redating.request},
	{keyOf(tableHold), dateAfter("b")},
	{keyOf(tableCorrection), redating.correction},
	{append(keyOf(tableSplit), 1), dateAfter("")},
	{keyOf(tableQC), redating.question},
	{keyOf(tableDoubt), dateAfter("bbss")},
	{keyOf(tableRejection), redating.rejection},
	{keyOf(tableNote), dateAfter("bbss")},
	{keyOf(tableTombstone), dateAfter("bbs")},
	{keyText(tableSafeguard, safeguardFrozen), dateAfter("b")},
	{keyOf(tableKeyEpoch), redating.keyEpoch},
	{keyOf(tableNodeKeys), dateAfter("buuu")},
	{keyOf(tableDisk), dateAfter("bib")},
	{keyOf(tableDuty), dateAfter("bb")},
	{keyOf(tablePause), dateAfter("b")},
	{keyOf(tableDrill), dateAfter("b")},
	{keyOf(tableLeft), dateAfter("biu")},
	{keyOf(tableOverlay), dateAfter("b")},
	{keyOf(tableCommitment), dateAfter("b")},
	{append(keyOf(tableErrand), errandRecord), dateAfter("b")},
	{keyOf(tableRestless), dateAfter("bu")},
	{keyOf(tableChange), dateAfter("bbssu")},
	{keyOf(tableWorkEvent), dateAfter("b")},
	{keyOf(tableLimbo), redating.version},
	{keyOf(tableUnsealed), redating.version},
	{keyOf(tableEncode), redating.encode},
	{keyOf(tableStudy), redating.study},
	{keyOf(tablePack), redating.pack},
	{keyOf(tableWork), dateAfter("bui")},
}

// redateSome corrects the next rows, and advances b.
func (s *state) redateSome(b *setBacks) error {
	s.finish()
	defer clear(s.sealed.packs)
	for budget := redatedAtOnce; b.left > 0; b.left, b.next = b.left-1, nil {
		t := datedTables[len(datedTables)-b.left]
		keys, err := s.keysFrom(t.prefix, b.next, budget+1)
		for i := 0; i < len(keys) && err == nil; i++ {
			r := redating{state: s, to: b.to[len(b.to)-1], key: []byte(keys[i])}
			if i == budget {
				b.next = r.key
				return nil
			}
			if r.row, err = s.get(r.key); len(r.row) > 0 {
				err = t.redate(r)
			}
		}
		if budget -= len(keys); err != nil {
			return err
		}
	}
	return nil
}

// keysFrom returns the first keys with a prefix that are not before from. The result is the same
// whether or not the earlier log entries were committed to base.
func (s *state) keysFrom(prefix, from []byte, most int) (keys []string, _ error) {
	iter, err := s.base.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: after(prefix)})
	if err != nil {
		return nil, err
	}
	first := max(string(prefix), string(from))
	for valid := iter.SeekGE([]byte(first)); valid && len(keys) < most; valid = iter.Next() {
		if _, changed := s.writes[string(iter.Key())]; !changed {
			keys = append(keys, string(iter.Key()))
		}
	}
	for key, value := range s.writes {
		if value != nil && key >= first && strings.HasPrefix(key, string(prefix)) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys[:min(len(keys), most)], iter.Close()
}

// fix corrects the dates that are in the future, and reports whether there was one.
func (r redating) fix(dates ...*time.Time) (fixed bool) {
	for _, at := range dates {
		if at.After(r.now) {
			*at, fixed = r.to, true
		}
	}
	return fixed
}

// dateAfter corrects a row whose only date follows some fields. b stands for a byte, u for a number,
// s for a string and i for an ID of 16 bytes. A shorter row has no date.
func dateAfter(fields string) func(redating) error {
	return func(r redating) error {
		d := &decoder{b: r.row}
		for _, field := range fields {
			switch field {
			case 'b':
				d.byte()
			case 'u':
				d.uint()
			case 's':
				d.take(d.size(len(r.row)))
			case 'i':
				d.take(16)
			}
		}
		head := r.row[:len(r.row)-len(d.b)]
		if at := d.time(); r.fix(&at) {
			r.set(r.key, slices.Concat(head, appendTime(nil, at), d.b))
		}
		return nil
	}
}

func (r redating) request() error {
	q, err := decodeRequestRow(r.row)
	if err != nil {
		return err
	}
	dates := []*time.Time{&q.At, &q.Ended}
	for i := range q.Approvals {
		dates = append(dates, &q.Approvals[i].At)
	}
	if r.fix(dates...) {
		r.set(r.key, q.encode())
	}
	return nil
}

func (r redating) correction() error {
	c, err := decodeCorrectionRow(r.row)
	if err != nil || !r.fix(&c.At, &c.UndoneAt) {
		return err
	}
	r.set(r.key, c.encode())
	patient, err := r.rulings().living(c.Patient)
	if err == nil && patient.ID != "" {
		_, err = r.studiesOf(patient) // so the index of updates reads them again
	}
	return err
}

func (r redating) question() error {
	item, err := decodeQCRow(r.key, r.row)
	if err == nil && r.fix(&item.At) {
		r.set(r.key, encodeQCRow(item))
	}
	return err
}

func (r redating) rejection() error {
	all, err := decodeCauses(r.row)
	for i := range all {
		if r.fix(&all[i].at) {
			r.set(r.key, all.encode())
		}
	}
	return err
}

func (r redating) keyEpoch() error {
	e, err := decodeKeyEpoch(r.row)
	if err == nil && r.fix(&e.At) {
		r.set(r.key, e.encode())
	}
	return err
}

func (r redating) version() error {
	v, err := decodeVersionRow(r.row)
	if err == nil && r.fix(&v.addedAt) {
		r.set(r.key, v.encode())
	}
	return err
}

func (r redating) encode() error {
	e, err := decodeEncodeRow(r.row)
	if err == nil && r.fix(&e.BegunAt) {
		r.set(r.key, e.encode())
	}
	return err
}

func (r redating) pack() error {
	p, err := decodePackRow(r.row)
	if err == nil && r.fix(&p.SealedAt) {
		r.set(r.key, p.encode())
	}
	return err
}

func (r redating) study() error {
	uid, _ := keyStringAt(r.key, 0)
	s, err := decodeStudyRow(uid, r.row)
	if err == nil && r.fix(&s.first, &s.last, &s.unsealedFirst, &s.unsealedLast) {
		r.studies[uid] = s
	}
	return err
}

// redateTokens shortens the join tokens that would outlast the ring time that is given up.
func (s *state) redateTokens(to time.Time) error {
	tokens, err := rowsOf(s, tableToken, func(key, row []byte) (Token, error) { return decodeTokenRow([32]byte(key[2:]), row) })
	for _, t := range tokens {
		if t.Created.After(to) {
			t.Created, t.Expires = to, to.Add(t.Expires.Sub(t.Created))
		} else if t.Expires.After(s.now) { // earlier releases counted from ring time
			t.Expires = t.Created.Add(t.Expires.Sub(s.now))
		}
		s.set(keyHash(tableToken, t.Hash), encodeTokenRow(t))
	}
	return err
}
