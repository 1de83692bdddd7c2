package studyindex

import (
	"bytes"
	"container/heap"
	"slices"
)

// A list is the keys that consist of a prefix and a ref.
type list struct {
	prefix []byte
	period
}

// candidates are the studies of one clause. Lists are in date order, and stay on disk. The refs of
// spans and UIDs are not, so they are collected and sorted.
type candidates struct {
	*search
	lists  []list
	listed int // studies in the lists
	spans  []span
	uids   []string
	refs   []ref // turned, and sorted once all are collected
	// places has the prefixes under which the search's order lists all candidates, or is nil.
	places map[string]bool
}

func (c *candidates) isCollected() bool { return len(c.spans)+len(c.uids) == 0 }
func (c *candidates) size() int         { return c.listed + len(c.refs) }

// place notes that some candidates have keys with a prefix.
func (c *candidates) place(prefix []byte) {
	if c.places != nil && prefix[1] == kindOrder && Field(prefix[2]) == c.Order {
		c.places[string(prefix)] = true
	} else {
		c.places = nil
	}
}

func (c *candidates) addPrefix(prefix []byte) {
	s := spanOf(prefix)
	if c.x.first(s) == nil {
		return
	}
	c.spans = append(c.spans, s)
	if c.Order != Name || Field(prefix[2]) != Name { // the tails of names tell their own places
		c.place(prefix)
	}
}

// addInside adds the keys that have text at most gap bytes after prefix.
func (c *candidates) addInside(prefix, text []byte, gap int) {
	c.addPrefix(slices.Concat(prefix, text))
	rest := span{slices.Concat(prefix, []byte{1}), spanOf(prefix).upper} // a zero ends the text
	for gap > 0 {
		key := c.x.first(rest)
		if key == nil {
			return
		}
		longer := key[:len(prefix)+1]
		c.addInside(longer, text, gap-1)
		rest.lower = spanOf(longer).upper
	}
}

// collect goes on reading refs until it has all, or has spent the budget.
func (c *candidates) collect(budget int) {
	if c.isCollected() {
		return
	}
	x, until, lastHead := c.x, c.x.work+budget, []byte{}
	add := func(key []byte) {
		if r := x.refIn(key); c.period.hasAge(r.age) {
			c.refs = append(c.refs, c.turned(r))
		}
	}
	for ; len(c.uids) > 0 && x.work < until; c.uids = c.uids[1:] {
		if r := x.get(keyStudy(c.uids[0])); r != nil {
			add(r)
			c.places = nil
		}
	}
	visit := func(key, head []byte) bool {
		if x.work > until || len(c.refs) >= refsMax {
			c.spans[0].lower = slices.Clone(key)
			return false
		}
		if add(key); c.places != nil && len(head) > 0 && !bytes.Equal(head, lastHead) {
			lastHead = append(lastHead[:0], head...)
			c.place(keyOrder(Name, " "+string(head)))
		}
		return true
	}
	for len(c.spans) > 0 && x.scan(c.spans[0], forward, visit) {
		c.spans = c.spans[1:]
	}
	if c.isCollected() {
		slices.SortFunc(c.refs, ref.compare)
	}
}

// A stream yields turned refs in ascending order.
type stream struct {
	list  // what is left on disk, unless the prefix is nil
	refs  []ref
	batch int
}

// advance drops the refs before target, and reports whether any is left.
func (s *search) advance(st *stream, target ref) bool {
	at, _ := slices.BinarySearchFunc(st.refs, target, ref.compare)
	if st.refs = st.refs[at:]; len(st.refs) > 0 || st.prefix == nil {
		return len(st.refs) > 0
	}
	if r := s.turned(target); s.refWay == forward && r.compare(st.first) > 0 {
		st.first = r
	} else if s.refWay == backward && r.compare(st.last) < 0 {
		st.last = r
	}
	st.batch = min(max(2*st.batch, batchFirst), batchMax)
	st.refs = make([]ref, 0, st.batch)
	ended := s.x.scan(st.span(st.prefix), s.refWay, func(key, _ []byte) bool {
		st.refs = append(st.refs, s.turned(s.x.refIn(key)))
		return len(st.refs) < st.batch
	})
	if ended {
		st.prefix = nil
	}
	return len(st.refs) > 0
}

// A union is a heap of streams that are not empty.
type union []*stream

func (u union) Len() int           { return len(u) }
func (u union) Less(i, j int) bool { return u[i].refs[0].compare(u[j].refs[0]) < 0 }
func (u union) Swap(i, j int)      { u[i], u[j] = u[j], u[i] }
func (u *union) Push(st any)       { *u = append(*u, st.(*stream)) }

func (u *union) Pop() any {
	last := (*u)[len(*u)-1]
	*u = (*u)[:len(*u)-1]
	return last
}

func (c *candidates) union(target ref) *union {
	u := &union{}
	add := func(st *stream) {
		if c.advance(st, target) {
			heap.Push(u, st)
		}
	}
	add(&stream{refs: c.refs})
	for _, l := range c.lists {
		add(&stream{list: l})
	}
	return u
}

// seek returns the first ref of a union from target on.
func (s *search) seek(u *union, target ref) (_ ref, found bool) {
	for len(*u) > 0 {
		switch top := (*u)[0]; {
		case top.refs[0].compare(target) >= 0:
			return top.refs[0], true
		case s.advance(top, target):
			heap.Fix(u, 0)
		default:
			heap.Pop(u)
		}
	}
	return ref{}, false
}

// intersect visits the refs that all clauses have, from s.target on. It reports whether it came to
// the end within the budget. Otherwise the next call goes on.
func (s *search) intersect(clauses []*candidates, budget int, visit func(ref) bool) bool {
	var unions []*union
	for _, c := range clauses {
		unions = append(unions, c.union(s.target))
	}
	until := s.x.work + budget
	for i, agreed := 0, 0; s.target.age <= ageMax; i = (i + 1) % len(unions) {
		if s.x.work > until || s.x.err != nil {
			return false
		}
		r, found := s.seek(unions[i], s.target)
		if !found || !s.period.hasAge(s.turned(r).age) {
			break
		}
		if r != s.target {
			s.target, agreed = r, 0
		}
		if agreed++; agreed == len(unions) {
			if s.target, agreed = r.next(), 0; !visit(s.turned(r)) {
				return false
			}
		}
	}
	return true
}
