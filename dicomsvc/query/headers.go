package query

import (
	"context"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// ErrTooBroad refuses a query that would read too many headers. Its text fits an Error Comment.
var ErrTooBroad error = tooBroad{}

type tooBroad struct{}

func (tooBroad) Error() string {
	return "too many images for these keys; add a Patient ID or study UID"
}
func (tooBroad) Unwrap() error { return status.ErrLimit }

// headerSearch completes a search for instances that has keys which only their headers answer. It holds
// back the matches of the other keys, and reads their headers. A key with a value is matched, or the
// search fails. Only return keys are left out if the matches are too many.
type headerSearch struct {
	service  *Service
	ctx      context.Context // of the search
	who      catalog.Principal
	query    *catalog.Query
	keys     []catalog.Key // for the headers
	filters  bool          // some of keys have values
	isNarrow bool          // the query names its patients, studies or series
	yield    func(*catalog.Match, error) bool

	held    []*catalog.Match
	series  map[string]bool // of held
	passing bool
	err     error // has ended the search; flush returns it
	matched int
	hidden  int // matches that were taken, but not yielded
}

// byHeaders returns the search that q takes besides the catalog's, nil for none.
func (s *Service) byHeaders(ctx context.Context, p catalog.Principal, q *catalog.Query, yield func(*catalog.Match, error) bool) *headerSearch {
	h := &headerSearch{service: s, ctx: ctx, who: p, query: q, yield: yield, series: map[string]bool{}}
	for _, k := range q.Keys {
		if q.Level == catalog.LevelImage && catalog.InHeaders(k.Tag) {
			h.keys = append(h.keys, k)
			h.filters = h.filters || restricts(k)
		}
		h.isNarrow = h.isNarrow || slices.Contains(narrowKeys, k.Tag) && len(k.Values) > 0 &&
			!slices.ContainsFunc(k.Values, func(v string) bool { return v == "" || strings.ContainsAny(v, "*?") })
	}
	if h.keys == nil {
		return nil
	}
	return h
}

// restricts reports whether a key can exclude anything (PS3.4 §C.2.2.2.3).
func restricts(k catalog.Key) bool {
	return slices.ContainsFunc(k.Item, restricts) ||
		slices.ContainsFunc(k.Values, func(v string) bool { return v != "" }) && !slices.Contains(k.Values, "*")
}

var narrowKeys = []dicom.Tag{dicom.PatientID, dicom.AccessionNumber, dicom.StudyInstanceUID, dicom.SeriesInstanceUID, dicom.SOPInstanceUID}

// first returns what to ask the catalog for, and who takes it. The page that was asked for is one of what matches the headers, too.
func (h *headerSearch) first() (*catalog.Query, func(*catalog.Match, error) bool) {
	q := *h.query
	if h.filters {
		q.Offset, q.Limit, q.Stats = 0, 0, nil
	}
	return &q, h.take
}

func (h *headerSearch) take(m *catalog.Match, err error) bool {
	if err != nil {
		h.held, h.passing = nil, true
		return h.yield(nil, err)
	}
	if h.hidden++; h.passing {
		return h.give(m)
	}
	h.held = append(h.held, m)
	h.series[m.SeriesInstanceUID] = true
	seriesMax := headersReturnedMax
	if h.filters || h.isNarrow {
		seriesMax = headersSeriesMax
	}
	switch {
	case len(h.held) <= headersMatchedMax && len(h.series) <= seriesMax:
		return true
	case !h.filters:
		return h.pass()
	case !h.isNarrow:
		h.err = ErrTooBroad
		return false
	}
	more, err := h.flush()
	h.err = err
	return more
}

// pass gives what was held back, and all that follows, as the catalog has it.
func (h *headerSearch) pass() bool {
	held := h.held
	h.held, h.passing = nil, true
	return verdict.Hand(verdict.Verdict{Unread: true}, h.yield) && !slices.ContainsFunc(held, func(m *catalog.Match) bool { return !h.give(m) })
}

// give yields a match when it is on the page that was asked for. It returns false behind the last one.
func (h *headerSearch) give(m *catalog.Match) bool {
	if !h.filters {
		h.hidden--
		return h.yield(m, nil)
	}
	h.matched++
	if h.query.Stats != nil {
		h.query.Stats.Matched++
	}
	if h.matched <= h.query.Offset {
		return true
	}
	h.hidden--
	return h.yield(m, nil) && (h.query.Limit == 0 || h.matched-h.query.Offset < h.query.Limit)
}

// flush reads the headers of what is held back, and gives what matches. It reports whether the search
// goes on.
func (h *headerSearch) flush() (more bool, _ error) {
	if h.passing || h.err != nil {
		return false, h.err
	}
	filter, err := catalog.NewExtendedFilter(h.keys, h.query.Extended)
	if err != nil {
		return false, err
	}
	found, err := h.read()
	switch {
	case h.ctx.Err() != nil:
		return false, context.Cause(h.ctx)
	case err != nil && h.filters:
		return false, err
	case err != nil: // other keys can be answered all the same
		h.service.cfg.Log.Warn("headers not read for a query", "err", err)
		return h.pass(), nil
	}
	if h.query.Stats != nil {
		h.query.Stats.Described = true
	}
	held := h.held
	h.held = nil
	clear(h.series)
	for i, m := range held {
		d := found[i]
		if h.filters {
			if b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian); err != nil || !filter.Match(b) {
				continue
			}
		}
		for _, el := range d.Elements {
			m.Attributes.Set(el)
		}
		if !h.give(m) {
			h.passing = true
			return false, nil
		}
	}
	return true, nil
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
