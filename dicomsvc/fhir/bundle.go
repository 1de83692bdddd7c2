package fhir

import (
	"cmp"
	"context"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
)

type bundle struct {
	ResourceType string  `json:"resourceType"`
	Type         string  `json:"type"`
	Timestamp    string  `json:"timestamp"`
	Total        *int    `json:"total,omitempty"`
	Link         []link  `json:"link"`
	Entry        []entry `json:"entry,omitempty"`
}

type link struct {
	Relation string `json:"relation"`
	URL      string `json:"url"`
}

type entry struct {
	FullURL  string `json:"fullUrl,omitempty"`
	Resource any    `json:"resource"`
	Search   struct {
		Mode string `json:"mode"`
	} `json:"search"`
}

// read returns one resource. A resource beyond the caller's limits looks like one that is missing.
func (q *request) read(k *kind, id string) (any, []resource, error) {
	r, found, err := q.lookUp(k, id)
	switch {
	case err != nil:
		return nil, nil, err
	case !found:
		return nil, nil, problemf(http.StatusNotFound, "not-found", "there is no %s with this id that you may see; search %s/%[1]s for it", k.name, q.base)
	}
	return r.body, []resource{r}, nil
}

func (q *request) lookUp(k *kind, id string) (r resource, found bool, err error) {
	for m, err := range k.find(q, where("_id", id)) {
		if err == nil {
			r, err = m.build()
		}
		return r, err == nil, err
	}
	return r, false, nil
}

// search returns one page of matches, with the resources that _include adds.
func (q *request) search(ctx context.Context, k *kind) (any, []resource, error) {
	s, err := parseSearch(k, q.params, q.lenient)
	if err != nil {
		return nil, nil, err
	}
	if s.cursor.place, err = q.decryptPlace(s.cursor.place); err != nil {
		return nil, nil, err
	}
	packs, err := q.cfg.Archive.Ring().Records().Reader().LastPack(ctx)
	if err != nil {
		return nil, nil, err
	}
	s.walk.from, s.walk.isInLarge = s.cursor.place, packs > largePacks
	page, seen, complete, err := q.pageOf(k, s)
	if err != nil {
		return nil, nil, err
	}
	var shown []resource
	for weight := 0; len(shown) < min(len(page), s.count) && weight < pageWeightMax; {
		r, err := page[len(shown)].build()
		if err != nil {
			return nil, nil, err
		}
		shown, weight = append(shown, r), weight+r.weight
	}
	matches := len(shown)
	self, total := s.cursor, s.cursor.total
	self.offset = s.offset
	b := bundle{ResourceType: "Bundle", Type: "searchset", Timestamp: instant(q.cfg.Now()), Link: []link{q.link("self", k, s, self)}}
	switch {
	case query.MayRepeat(cmp.Or(s.walk.at, s.walk.from)): // seen may count a match twice
		total = 0
	case complete:
		total = seen
		b.Total = &total
	case total >= seen:
		b.Total = &total
	}
	if matches > 0 && matches < len(page) {
		next := page[matches].cursor
		next.offset, next.total, next.seen = s.offset+matches, total, max(seen, s.cursor.seen)
		b.Link = append(b.Link, q.link("next", k, s, next))
	}
	if shown, err = q.withIncluded(ctx, shown, s); err != nil {
		return nil, nil, err
	}
	for i, r := range shown {
		e := entry{FullURL: q.base + "/" + r.ref, Resource: r.body}
		if e.Search.Mode = "match"; i >= matches {
			e.Search.Mode = "include"
		}
		b.Entry = append(b.Entry, e)
	}
	for _, r := range (verdict.Verdict{Behind: q.verdict.Behind}).Reasons() { // each study has warned of its own part
		q.warn(r.Text)
	}
	if q.warnings != nil {
		e := entry{Resource: operationOutcome{"OperationOutcome", q.warnings}}
		e.Search.Mode = "outcome"
		b.Entry = append(b.Entry, e)
	}
	return b, shown, nil
}

// pageOf returns the matches of the requested page and the one after them. seen counts matches from
// the first page on. If complete is set, those were all.
func (q *request) pageOf(k *kind, s *search) (page []match, seen int, complete bool, err error) {
	if s.unheld != "" {
		q.warn("nothing matches " + s.unheld + ", because Osteon holds no resource that it could refer to; " +
			"search by patient, by accession number as identifier, or by encounter.identifier")
		return nil, 0, true, nil
	}
	sorted, end := s.sortBy != nil && s.count > 0, s.offset+s.count+1
	by := append(slices.Clip(s.sortBy), paramID.name) // so equal matches keep their order between pages
	var at cursor                                     // of the next match, if that has the same place
	for m, err := range k.find(q, s.criteria) {
		if err == nil && s.dates[paramUpdated.name] != nil {
			updated, failed := m.updated()
			if err = failed; err == nil && !s.dates[paramUpdated.name].hold(instantPeriod(updated.UTC())) {
				continue
			}
		}
		if err == nil && sorted {
			m.keys, err = m.keysFor(by)
		}
		if err != nil {
			return nil, 0, false, err
		}
		if at.place != s.walk.at {
			at = cursor{place: s.walk.at}
		}
		if !sorted {
			m.cursor = at
		}
		if at.skip++; s.isResumed() {
			if seen = max(seen, s.offset); at.place == s.cursor.place && at.skip <= s.cursor.skip {
				continue
			}
		}
		if seen++; sorted || seen > s.offset && seen <= end {
			page = append(page, m)
		}
		s.walk.isPageFull = !sorted && seen >= end
		switch {
		case sorted && seen > sortMax:
			return nil, 0, false, problemf(http.StatusBadRequest, "too-costly", "_sort takes at most %d matches; narrow the search or leave _sort out", sortMax)
		case !sorted && seen >= s.countTo(end):
			return page, seen, false, nil
		}
	}
	if sorted {
		sortMatches(page, by)
		page = page[min(s.offset, seen):min(end, seen)]
	}
	if s.isResumed() {
		seen = max(seen, s.offset)
	}
	return page, seen, true, nil
}

// countTo returns how many matches a search must see if the one after its page is number end. A page
// has a total unless more than countAhead or countAheadByTraits matches follow it.
func (s *search) countTo(end int) int {
	switch {
	case s.isResumed() && s.cursor.total >= end:
		return end
	case s.accurate:
		return math.MaxInt
	case s.walk.byTraits && s.walk.isInLarge:
		return end + countAheadInLarge
	case s.walk.byTraits:
		return end + countAheadByTraits
	case !s.isResumed():
		return end + countAhead
	case s.cursor.seen >= end+countAhead:
		return end
	}
	return end + countAhead + min(s.offset, countAhead) // so the next pages need not count
}

// isResumed reports whether the search has left out the earlier pages.
func (s *search) isResumed() bool { return s.walk.isUsed && s.walk.from != "" }

// sortMatches orders matches by the keys of _sort.
func sortMatches(matches []match, by []string) {
	slices.SortStableFunc(matches, func(a, b match) int {
		for i, key := range by {
			order := strings.Compare(a.keys[i], b.keys[i])
			if strings.HasPrefix(key, "-") {
				order = -order
			}
			if order != 0 {
				return order
			}
		}
		return 0
	})
}

// keysFor returns the values of a match for the keys of _sort.
func (m match) keysFor(by []string) (keys []string, err error) {
	for _, key := range by {
		if key = strings.TrimPrefix(key, "-"); key != paramUpdated.name {
			keys = append(keys, m.sortKey(key))
			continue
		}
		updated, err := m.updated()
		if err != nil {
			return nil, err
		}
		keys = append(keys, instant(updated))
	}
	return keys, nil
}

func (q *request) link(relation string, k *kind, s *search, to cursor) link {
	params := maps.Clone(s.used)
	if params.Del("_offset"); to.offset > 0 {
		params.Set("_offset", strconv.Itoa(to.offset))
	}
	if params.Del("_cursor"); to.place != "" && q.cfg.MAC != nil && q.allNodesReadCursors() {
		to.place = q.encryptPlace(to.place)
		params.Set("_cursor", to.String())
	}
	return link{relation, strings.TrimSuffix(q.base+"/"+k.name+"?"+params.Encode(), "?")}
}
