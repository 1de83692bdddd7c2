package studyindex

import (
	"bytes"
	"errors"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
)

// A Query selects and orders cards.
type Query struct {
	// Need are the clauses that a study must all meet.
	Need []Clause
	// From and To are dates of eight digits, or empty for no bound.
	From, To string
	// Match, if set, is a further condition. It must not keep the card.
	Match func(*Card) bool
	// Extra are cards from outside the index. Only Match applies to them.
	Extra []*Card
	// Order is the field to sort by. Equal studies, and all in the order of Date, come newest first
	// and then by descending UID. Reverse turns the whole order.
	Order   Field
	Reverse bool
	// IgnoreTime orders the studies of a day by UID alone.
	IgnoreTime bool
}

// errEnough ends a search whose caller wants no more cards.
var errEnough = errors.New("enough cards")

// A search is one call of Find.
type search struct {
	Query
	x       *Index
	out     *sorter
	period  period
	clauses []*candidates // of the first clauses of Need
	card    Card          // that was read last

	// Refs are compared in turned form: mirrored if refWay is backward.
	refWay direction
	target ref // the turned ref with which intersect goes on

	// The orders other than Date need these.
	passed   []byte // the last key of the order that was dealt with
	common   []ref  // what intersect has found so far
	isCommon bool   // common has all candidates
	used     int    // the number of clauses behind common
}

// Find yields the cards that q selects. An error ends the sequence.
func (x *Index) Find(q Query) iter.Seq2[*Card, error] {
	if x.Scanner != nil {
		return x.Scanner.find(q)
	}
	return func(yield func(*Card, error) bool) {
		s := &search{Query: q, x: x, period: days(q.From, q.To)}
		if s.target = s.period.first; q.Order == Date && q.Reverse {
			s.refWay, s.target = backward, s.period.last.mirrored()
		}
		if q.Order != Date && q.From+q.To != "" {
			s.Need = append(slices.Clip(q.Need), Clause{Dated(q.From, q.To)})
		}
		s.out = newSorter(&q, s.inMemory(), func(c *Card) {
			if x.err == nil && !yield(c, nil) {
				x.err = errEnough
			}
		})
		for budget := budgetFirst; x.Lists != nil && x.err == nil && !s.round(budget); {
			budget = min(budget, math.MaxInt32/2/budgetGrowth) * budgetGrowth
		}
		s.out.finish()
		err := x.err
		if x.err, x.workMax = nil, 0; err != nil && !errors.Is(err, errEnough) {
			yield(nil, err)
		}
	}
}

func (s *search) turned(r ref) ref {
	if s.refWay == backward {
		return r.mirrored()
	}
	return r
}

func (q *Query) matches(c *Card) bool { return q.Match == nil || q.Match(c) }

// inMemory returns the matches that have no rows.
func (s *search) inMemory() []*Card {
	cards := slices.DeleteFunc(slices.Clone(s.Extra), func(c *Card) bool { return !s.matches(c) })
	for _, c := range s.x.Changed {
		if c != nil && s.matches(c) && s.period.hasAge(ageOf(c[Date], "")) && Meets(c, s.Need) {
			cards = append(cards, c)
		}
	}
	return cards
}

// accept returns the card of a row if it is current and matches, else nil.
func (s *search) accept(row []byte) *Card {
	s.x.work += cardCost
	s.x.fail(s.card.decode(row))
	_, outdated := s.x.Changed[s.card[UID]]
	if outdated || s.x.err != nil || !s.matches(&s.card) || !Meets(&s.card, s.Need) {
		return nil
	}
	return new(s.card)
}

func (s *search) fetch(r ref) *Card { return s.accept(s.x.get(r.append(keyOrder(Date, "")))) }

// round spends the budget on each way to find matches, and reports whether all are found.
func (s *search) round(budget int) bool {
	useful := s.narrow(budget)
	switch {
	case s.Order != Date:
		return s.inOtherOrder(useful, budget)
	case len(useful) == 0:
		return s.walkCards(budget)
	}
	return s.intersect(useful, budget, func(r ref) bool {
		s.out.add(s.fetch(r))
		return true
	})
}

// narrow collects candidates, and returns the clauses that are worth intersecting, smallest first.
func (s *search) narrow(budget int) (useful []*candidates) {
	for i, clause := range s.Need {
		if i == len(s.clauses) {
			c := &candidates{search: s, places: map[string]bool{}}
			for _, source := range clause {
				source.open(c)
			}
			s.clauses = append(s.clauses, c)
		}
		c := s.clauses[i]
		if c.collect(budget); !c.isCollected() || len(c.lists)*seekCost > budget {
			continue
		}
		if useful = append(useful, c); c.size()*seekCost <= budgetFirst {
			break // to read these cards costs less than to open another clause
		}
	}
	slices.SortFunc(useful, func(a, b *candidates) int { return a.size() - b.size() })
	for n := len(useful); n > 1 && useful[n-1].size() > useful[0].size()*seekCost; n-- {
		useful = useful[:n-1]
	}
	return useful
}

// walkCards tests the cards in date order.
func (s *search) walkCards(budget int) bool {
	rest, until := period{s.target, s.period.last}, s.x.work+budget
	if s.refWay == backward {
		rest = period{s.period.first, s.target.mirrored()}
	}
	return s.x.scan(rest.span(keyOrder(Date, "")), s.refWay, func(key, row []byte) bool {
		if s.target = s.turned(s.x.refIn(key)); s.x.work > until {
			return false
		}
		s.out.add(s.accept(row))
		return true
	})
}

// inOtherOrder sorts the candidates if they are few, and otherwise walks the order.
func (s *search) inOtherOrder(useful []*candidates, budget int) bool {
	if len(useful) != s.used || len(useful) > 0 && useful[0].size() < len(s.common) {
		s.used, s.common, s.isCommon, s.target = len(useful), nil, false, s.period.first
	}
	if len(useful) > 0 && !s.isCommon && len(s.common) < refsMax {
		s.isCommon = s.intersect(useful, budget, func(r ref) bool {
			s.common = append(s.common, r)
			return len(s.common) < refsMax
		})
	}
	if s.isCommon && len(s.common) <= min(budget/seekCost, sortedMax) {
		s.sortCommon()
		return true
	}
	return s.walkOrder(budget)
}

// sortCommon hands the sorter all candidates that the walk has not passed.
func (s *search) sortCommon() {
	var cards []*Card
	for _, r := range s.common {
		c := s.fetch(r)
		if c != nil && (s.passed == nil || s.out.sign*bytes.Compare(c.keyIn(s.Order, r), s.passed) > 0) {
			cards = append(cards, c)
		}
	}
	s.out.include(cards)
}

func (s *search) walkOrder(budget int) bool {
	until, isCandidate := s.x.work+budget, s.sieve()
	visit := func(key, _ []byte) bool {
		if r := s.x.refIn(key); s.period.hasAge(r.age) && isCandidate(r) {
			s.out.add(s.fetch(r))
		}
		s.passed = append(s.passed[:0], key...)
		return s.x.work <= until
	}
	for _, prefix := range s.placesInOrder() {
		rest := spanOf([]byte(prefix))
		switch {
		case s.passed == nil:
		case s.Reverse && bytes.Compare(s.passed, rest.upper) < 0:
			rest.upper = slices.Clone(s.passed)
		case !s.Reverse && bytes.Compare(s.passed, rest.lower) >= 0:
			rest.lower = behind(s.passed)
		}
		if bytes.Compare(rest.lower, rest.upper) < 0 && !s.x.scan(rest, direction(s.Reverse), visit) {
			return false
		}
	}
	return true
}

// sieve returns a test that rules out the refs which intersect has passed without finding them.
func (s *search) sieve() func(ref) bool {
	bits := make([]uint64, len(s.common)/4+1) // spares most refs the binary search
	word := func(r ref) *uint64 { return &bits[r.hash>>6%uint64(len(bits))] }
	for _, r := range s.common {
		*word(r) |= 1 << (r.hash & 63)
	}
	return func(r ref) (found bool) {
		if *word(r)&(1<<(r.hash&63)) != 0 {
			_, found = slices.BinarySearchFunc(s.common, r, ref.compare)
		}
		return found || !s.isCommon && r.compare(s.target) >= 0
	}
}

// placesInOrder returns the prefixes of the keys that the walk must see. None begins with another.
func (s *search) placesInOrder() (prefixes []string) {
	var fewest map[string]bool
	for _, c := range s.clauses {
		isKnown := c.places != nil && len(c.uids) == 0 && (s.Order != Name || c.isCollected())
		if isKnown && (fewest == nil || len(c.places) < len(fewest)) {
			fewest = c.places
		}
	}
	if fewest == nil {
		return []string{string(keyOrder(s.Order, ""))}
	}
	for _, prefix := range slices.Sorted(maps.Keys(fewest)) {
		if len(prefixes) == 0 || !strings.HasPrefix(prefix, prefixes[len(prefixes)-1]) {
			prefixes = append(prefixes, prefix)
		}
	}
	if s.Reverse {
		slices.Reverse(prefixes)
	}
	return prefixes
}
