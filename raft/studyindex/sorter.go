package studyindex

import (
	"cmp"
	"slices"
	"strings"
)

// A sorter merges the cards in memory with those that come in the order of their keys. Keys order
// the studies of one second by a hash, so it sorts each such group.
type sorter struct {
	query          *Query
	sign           int
	waiting, group []ranked
	yield          func(*Card)
}

type ranked struct {
	card        *Card
	text, clock string
	age         uint64
}

func newSorter(q *Query, cards []*Card, yield func(*Card)) *sorter {
	o := &sorter{query: q, sign: 1, yield: yield}
	if q.Reverse {
		o.sign = -1
	}
	o.include(cards)
	return o
}

func (o *sorter) rank(c *Card) ranked {
	clock := c[Time]
	if o.query.IgnoreTime {
		clock = ""
	}
	return ranked{c, c.sortText(o.query.Order), clock, ageOf(c[Date], clock)}
}

func (o *sorter) compare(a, b ranked) int {
	if c := cmp.Or(strings.Compare(a.text, b.text), cmp.Compare(a.age, b.age)); c != 0 {
		return o.sign * c
	}
	return o.sign * cmp.Or(strings.Compare(b.clock, a.clock), strings.Compare(b.card[UID], a.card[UID]))
}

// include takes cards in any order. None may belong before a card that was yielded.
func (o *sorter) include(cards []*Card) {
	for _, c := range cards {
		o.waiting = append(o.waiting, o.rank(c))
	}
	slices.SortFunc(o.waiting, o.compare)
}

// add takes the next card in the order of keys, and ignores nil.
func (o *sorter) add(c *Card) {
	if c == nil {
		return
	}
	r := o.rank(c)
	if len(o.group) > 0 && (r.age != o.group[0].age || r.text != o.group[0].text) {
		o.flush()
	}
	o.group = append(o.group, r)
}

func (o *sorter) flush() {
	slices.SortFunc(o.group, o.compare)
	for _, r := range o.group {
		for ; len(o.waiting) > 0 && o.compare(o.waiting[0], r) < 0; o.waiting = o.waiting[1:] {
			o.yield(o.waiting[0].card)
		}
		o.yield(r.card)
	}
	o.group = o.group[:0]
}

func (o *sorter) finish() {
	o.flush()
	for _, r := range o.waiting {
		o.yield(r.card)
	}
}
