package studyindex

import (
	"iter"
	"slices"
)

// A Scanner finds studies without the rows of the index. Each pass reads the studies themselves,
// and keeps only the next matches in memory.
type Scanner struct {
	// Read visits the cards that pass q.Match, until visit returns false. Those without a valid date
	// come first, with an empty day. Then come the days from q.To back to q.From, or the other way
	// round if q.Reverse is set.
	Read func(q Query, visit func(c *Card, day string) bool) error
	// First is how many matches the first pass keeps, and Most how many any pass keeps.
	First, Most int

	left int // negative if unknown
}

// Left returns how many matches follow the one that Find yielded last, if a scan has counted them.
func (x *Index) Left() (n int, known bool) {
	if x.Scanner == nil || x.Scanner.left < 0 {
		return 0, false
	}
	return x.Scanner.left, true
}

func (s *Scanner) find(q Query) iter.Seq2[*Card, error] {
	return func(yield func(*Card, error) bool) {
		var last ranked
		for size := s.First; ; size *= passGrowth {
			size = max(1, min(size, s.Most))
			next, err := s.pass(q, last, size)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, last = range next {
				if s.left--; !yield(last.card, nil) {
					return
				}
			}
			if s.left == 0 {
				return
			}
		}
	}
}

// pass returns up to size matches that follow last, and sets left to the number of all that do.
func (s *Scanner) pass(q Query, last ranked, size int) (next []ranked, err error) {
	order, period := newSorter(&q, nil, nil), days(q.From, q.To)
	trim := func() {
		slices.SortFunc(next, order.compare)
		next = next[:min(len(next), size)]
	}
	s.left = 0
	offer := func(c *Card) (follows bool) {
		r := order.rank(c)
		if last.card != nil && order.compare(r, last) <= 0 {
			return false
		}
		s.left++
		if next = append(next, r); len(next) > size+size/2 {
			trim()
		}
		return true
	}
	for _, c := range q.Extra {
		if q.matches(c) {
			offer(c)
		}
	}
	if q.Order == Date && last.card != nil {
		if day := padded(last.card[Date], "00000000"); q.Reverse {
			q.From = day
		} else {
			q.To = day
		}
	}
	dated, lastDay := 0, ""
	err = s.Read(q, func(c *Card, day string) bool {
		if q.Order == Date && dated >= size && day != lastDay {
			s.left = -1
			return false
		}
		if period.hasAge(ageOf(c[Date], "")) && Meets(c, q.Need) && offer(c) && day != "" {
			dated, lastDay = dated+1, day
		}
		return true
	})
	trim()
	return next, err
}
