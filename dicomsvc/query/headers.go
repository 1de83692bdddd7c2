package query

import (
	"context"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// headerSearch completes a search for instances that has keys which only their headers answer. It holds the matches of the other keys back
// until it knows that they are few enough for their headers to be read; too many pass as they are.
type headerSearch struct {
	service *Service
	ctx     context.Context // of the search
	who     catalog.Principal
	query   *catalog.Query
	keys    []catalog.Key // for the headers
	filters bool          // some of keys have values
	yield   func(*catalog.Match, error) bool

	held    []*catalog.Match
	series  map[string]bool // of held
	passing bool
	matched int
	hidden  int // matches that were not yielded
}

// byHeaders returns the search that q takes besides the catalog's, nil for none.
func (s *Service) byHeaders(ctx context.Context, p catalog.Principal, q *catalog.Query, yield func(*catalog.Match, error) bool) *headerSearch {
	h := &headerSearch{service: s, ctx: ctx, who: p, query: q, yield: yield, series: map[string]bool{}}
	for _, k := range q.Keys {
		if q.Level == catalog.LevelImage && catalog.InHeaders(k.Tag) {
			h.keys = append(h.keys, k)
			h.filters = h.filters || len(k.Values)+len(k.Item) > 0
		}
	}
	// A page this far in exists only when there are too many matches to read their headers.
	if h.keys == nil || h.filters && q.Offset > headersMatchedMax {
		return nil
	}
	return h
}

// first returns what to ask the catalog for, and who takes it. The page that was asked for is one of what matches the headers, too.
func (h *headerSearch) first() (*catalog.Query, func(*catalog.Match, error) bool) {
	q := *h.query
	if h.filters {
		q.Offset, q.Limit, q.Stats = 0, 0, nil
	}
	return &q, h.take
}

func (h *headerSearch) take(m *catalog.Match, err error) bool {
	switch {
	case err != nil:
		h.held, h.passing = nil, true
		return h.yield(nil, err)
	case h.passing:
		return h.give(m)
	}
	h.held = append(h.held, m)
	h.series[m.SeriesInstanceUID] = true
	return len(h.held) <= headersMatchedMax && len(h.series) <= headersSeriesMax || h.pass()
}

// pass gives what was held back, and all that follows, as the catalog has it.
func (h *headerSearch) pass() bool {
	held := h.held
	h.held, h.passing = nil, true
	return !slices.ContainsFunc(held, func(m *catalog.Match) bool { return !h.give(m) })
}

// give yields a match when it is on the page that was asked for. It returns false behind the last one.
func (h *headerSearch) give(m *catalog.Match) bool {
	if !h.filters {
		return h.yield(m, nil)
	}
	h.matched++
	if h.query.Stats != nil {
		h.query.Stats.Matched++
	}
	if h.matched <= h.query.Offset {
		h.hidden++
		return true
	}
	return h.yield(m, nil) && (h.query.Limit == 0 || h.matched-h.query.Offset < h.query.Limit)
}

// finish reads the headers of what is held back when the catalog has given everything.
func (h *headerSearch) finish() error {
	if h.passing {
		return nil
	}
	filter, err := catalog.NewExtendedFilter(h.keys, h.query.Extended)
	if err != nil {
		return err
	}
	found, err := h.read()
	if h.ctx.Err() != nil {
		return context.Cause(h.ctx)
	}
	if err != nil { // other keys can be answered all the same
		h.service.cfg.Log.Warn("headers not read for a query", "err", err)
		h.pass()
		return nil
	}
	if h.query.Stats != nil {
		h.query.Stats.Described = true
	}
	for i, m := range h.held {
		d := found[i]
		if h.filters {
			b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
			if err != nil || !filter.Match(b) {
				h.hidden++
				continue
			}
		}
		for _, el := range d.Elements {
			m.Attributes.Set(el)
		}
		if !h.give(m) {
			break
		}
	}
	return nil
}

// read returns what the headers of held say for the keys.
func (h *headerSearch) read() (found []*dicom.Dataset, err error) {
	for part := range slices.Chunk(h.held, retrieve.HeadersAtOnce) {
		var sel Selection
		for _, m := range part {
			sel.SOPInstanceUIDs = append(sel.SOPInstanceUIDs, m.SOPInstanceUID)
		}
		at := map[string]*retrieve.Instance{}
		var list []*retrieve.Instance
		err := h.service.finder.selectedByUID(h.ctx, h.who, sel, nil, func(in *retrieve.Instance) bool {
			at[in.SOPInstanceUID] = in
			list = append(list, in)
			return true
		})
		if err != nil {
			return nil, err
		}
		h.service.finder.source.Prefetch(h.ctx, list)
		for _, m := range part {
			d := new(dicom.Dataset)
			if in := at[m.SOPInstanceUID]; in != nil { // else deleted meanwhile
				header, err := h.service.finder.source.Header(h.ctx, in, dicom.LeanLimits)
				if err != nil {
					return nil, err
				}
				d = h.answers(header)
			}
			found = append(found, d)
		}
	}
	return found, nil
}

// answers returns the attributes of a header that keys ask for, in UTF-8 and in the time zone of the query. Bulk data are none.
func (h *headerSearch) answers(header *dicom.Dataset) *dicom.Dataset {
	d := new(dicom.Dataset)
	add := func(tag dicom.Tag) {
		if el := header.Get(tag); el != nil && !transform.HasBulkData(el) {
			d.Set(*el)
		}
	}
	add(dicom.SpecificCharacterSet)
	for _, k := range h.keys {
		add(k.Tag)
	}
	d.ToUTF8()
	if h.query.Extended.Zone != "" {
		add(dicom.TimezoneOffsetFromUTC)
		h.query.Extended.Adjust(d)
	}
	return d
}
