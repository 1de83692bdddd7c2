package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// Search yields what matches q (PS3.4 §C.2.2.2), in the catalog's stable order, from the local replica
// and from what this node holds unapplied; at IMAGE level also by the headers, see InHeaders. It stops when ctx ends. A consumer that takes longer than
// readerLease over it sees the state of a later moment in what follows. Errors: ErrDenied, ErrMalformed for
// a query that cannot be asked.
func (a *Archive) Search(ctx context.Context, p Principal, q *Query) iter.Seq2[*Match, error] {
	return func(yield func(*Match, error) bool) {
		c := access{act: ActionQuery, study: studyOf(q), began: a.cfg.Now()}
		var err error
		defer func() { a.record(ctx, &c, err) }()
		if c.who, err = a.permit(p, ActionQuery); err != nil {
			yield(nil, err)
			return
		}
		q, take := a.inLocalTime(q), yield
		headers := a.byHeaders(ctx, c.who, q, yield)
		if headers != nil {
			q, take = headers.first()
		}
		view := a.scopeOf(c.who)
		if q.Offset > 0 && q.Level > LevelStudy && c.study != "" {
			// A view covers a study as a whole, so the catalog can find the page by itself.
			if covered, err := view.study(ctx, c.study); covered && err == nil {
				view = nil
			}
		}
		search, seen := view.matches(ctx, q, take)
		asked := q.Offset > 0 // for the page before
		if !asked && c.study != "" && a.grows(ctx, c.study) {
			a.gather(ctx, c.who, c.study)
			asked = true
		}
		for more := true; more && err == nil; {
			more, err = a.searchOn(ctx, &c, search, seen)
			if err == nil && c.instances == 0 && !asked && a.gather(ctx, c.who, c.study) {
				more, err = a.searchOn(ctx, &c, search, seen)
			}
		}
		c.instances -= view.heldBack()
		if headers != nil && err == nil {
			err = headers.finish()
			c.instances -= headers.hidden
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// inLocalTime returns a query whose matches may be without an offset from UTC of their own.
func (a *Archive) inLocalTime(q *Query) *Query {
	if q.Extended.Zone == "" || a.cfg.LocalTime == nil {
		return q
	}
	local := *q
	local.Extended.Local = a.cfg.LocalTime()
	return &local
}

// searchOn yields matches from the one after those that c counts, as long as the reader's lease lasts; more
// tells that it ran out before the matches did.
func (a *Archive) searchOn(ctx context.Context, c *access, q *Query, yield func(*Match, error) bool) (more bool, err error) {
	r, done, err := a.backlog.ReaderFor(ctx, subjectOf(q))
	if err != nil {
		return false, err
	}
	defer done()
	rest := *q
	rest.Offset += c.instances
	if q.Limit > 0 {
		if rest.Limit -= c.instances; rest.Limit <= 0 {
			return false, nil
		}
	}
	if rest.Stats == nil {
		rest.Stats = new(catalog.Stats)
	}
	defer func() {
		a.meter.Stats().Examined.Add(int64(rest.Stats.Examined))
		a.meter.Stats().Matched.Add(int64(rest.Stats.Matched))
	}()
	until := a.cfg.Now().Add(readerLease)
	for m, err := range a.seen(r, c.who).Search(ctx, c.who, &rest) {
		if errors.Is(err, catalog.ErrInvalid) {
			err = fmt.Errorf("%w: %w", ErrMalformed, err)
		}
		if err != nil {
			return false, err
		}
		c.instances++
		if !yield(m, nil) {
			return false, nil
		}
		if a.cfg.Now().After(until) {
			return true, nil
		}
	}
	return false, nil
}

// studyOf returns the one study that a query names, "" when it names none or several.
func studyOf(q *Query) string {
	for _, k := range q.Keys {
		if k.Tag == keyStudy.tag {
			return only(k.Values)
		}
	}
	return ""
}

// Selection names instances by their unique keys (PS3.4 §C.4.2): every list that is given constrains.
type Selection struct {
	PatientIDs, StudyInstanceUIDs, SeriesInstanceUIDs, SOPInstanceUIDs []string
	// Issuer is who issued PatientIDs; patients of other issuers are not meant, those without one are. Empty: any.
	Issuer string
	// Original asks for the instances as they were received, without corrections; they are named as they are served.
	Original bool
}

func (s Selection) check() error {
	n := len(s.PatientIDs) + len(s.StudyInstanceUIDs) + len(s.SeriesInstanceUIDs) + len(s.SOPInstanceUIDs)
	switch {
	case n == 0:
		return fmt.Errorf("%w: a retrieve request needs at least one unique key", ErrMalformed)
	case n > selectionMax:
		return fmt.Errorf("%w: more than %d unique keys in one request", ErrLimit, selectionMax)
	}
	return nil
}

// Instances yields the served versions that sel names, study by study, series by series, by Instance
// Number. Nothing is yielded when nothing matches. It reads a page at a time and holds no reader while the
// caller is at work. Errors: ErrDenied, ErrMalformed, ErrLimit, ErrUnavailable when a study changed so that
// its listing cannot go on.
func (a *Archive) Instances(ctx context.Context, p Principal, sel Selection) iter.Seq2[*Instance, error] {
	return func(yield func(*Instance, error) bool) {
		c := access{act: ActionRetrieve, study: only(sel.StudyInstanceUIDs), began: a.cfg.Now()}
		var err error
		defer func() { a.record(ctx, &c, err) }()
		if c.who, err = a.permit(p, ActionRetrieve); err == nil {
			err = sel.check()
		}
		if err == nil {
			view, found := a.scopeOf(c.who), false
			visit := func(in *Instance) bool {
				found = true
				if covered, err := view.study(ctx, in.ShownIn()); err != nil {
					return yield(nil, err) && false
				} else if !covered {
					return true
				}
				c.instances++
				c.bytes += in.Size
				return yield(in, nil)
			}
			named := len(sel.SOPInstanceUIDs) > 0
			if !named { // all there are
				a.gatherWhole(ctx, c.who, c.study)
			}
			err = a.selected(ctx, c.who, sel, visit)
			if named && !found && err == nil && a.gatherWhole(ctx, c.who, c.study) {
				err = a.selected(ctx, c.who, sel, visit)
			}
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// selected calls visit with every served version that s names, until visit returns false.
func (a *Archive) selected(ctx context.Context, p Principal, s Selection, visit func(*Instance) bool) error {
	var studies []string
	if len(s.SOPInstanceUIDs) == 0 || len(s.PatientIDs) > 0 {
		var err error
		if studies, err = a.studiesOf(ctx, p, s); err != nil {
			return err
		}
	} else {
		studies = s.StudyInstanceUIDs
	}
	if len(s.SOPInstanceUIDs) > 0 {
		allowed := set(studies)
		if len(s.PatientIDs) > 0 {
			allowed[""] = true // so that no study of the patient means none, not any
		}
		return a.selectedByUID(ctx, p, s, allowed, visit)
	}
	for _, study := range studies {
		if more, err := a.selectedOfStudy(ctx, p, s, study, visit); !more || err != nil {
			return err
		}
	}
	return nil
}

func (a *Archive) studiesOf(ctx context.Context, p Principal, s Selection) ([]string, error) {
	r, done, err := a.backlog.ReaderFor(ctx, subject{Studies: s.StudyInstanceUIDs, Instances: s.SOPInstanceUIDs, Outline: true})
	if err != nil {
		return nil, err
	}
	defer done()
	return s.studies(ctx, a.seen(r, p), p)
}

func (a *Archive) selectedByUID(ctx context.Context, p Principal, s Selection, studies map[string]bool, visit func(*Instance) bool) error {
	series := set(s.SeriesInstanceUIDs)
	for _, uid := range s.SOPInstanceUIDs {
		l, err := a.servedAs(ctx, p, uid)
		if isNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		if len(studies) > 0 && !studies[l.StudyInstanceUID] || len(series) > 0 && !series[l.Instance.SeriesInstanceUID] {
			continue
		}
		if !visit(a.source.Shown(l, s.Original)) {
			return nil
		}
	}
	return nil
}

func (a *Archive) servedAs(ctx context.Context, p Principal, sopInstanceUID string) (catalog.Shown, error) {
	r, done, err := a.backlog.ReaderOf(ctx, subject{Instances: []string{sopInstanceUID}})
	if err != nil {
		return catalog.Shown{}, err
	}
	defer done()
	return a.seen(r, p).ServedAs(ctx, sopInstanceUID)
}

// selectedOfStudy visits the served versions of one study in pages.
func (a *Archive) selectedOfStudy(ctx context.Context, p Principal, s Selection, study string, visit func(*Instance) bool) (more bool, err error) {
	series := set(s.SeriesInstanceUIDs)
	var last *Instance
	// Each page walks the study from its beginning to where the last one ended: growing pages keep that near linear.
	for size := instancesPage; ; size = min(2*size, instancesPageMax) {
		page, err := a.pageOfStudy(ctx, p, study, s, last, size, series)
		if err != nil {
			return false, err
		}
		for _, in := range page {
			if !visit(in) {
				return false, nil
			}
		}
		if len(page) < size {
			return true, nil
		}
		last = page[len(page)-1]
	}
}

// pageOfStudy returns up to size of the instances that s names of a study, those behind last. series is the set of its series.
func (a *Archive) pageOfStudy(ctx context.Context, p Principal, study string, s Selection, last *Instance, size int, series map[string]bool) ([]*Instance, error) {
	r, done, err := a.backlog.ReaderOf(ctx, aboutStudy(study))
	if err != nil {
		return nil, err
	}
	defer done()
	var page []*Instance
	passed := last == nil
	for l, err := range a.seen(r, p).Served(ctx, study, only(s.SeriesInstanceUIDs)) {
		switch {
		case err != nil:
			return nil, err
		case !passed:
			passed = l.Instance.Version == last.Located().Instance.Version
		case len(series) == 0 || series[l.Instance.SeriesInstanceUID]:
			if page = append(page, a.source.Shown(l, s.Original)); len(page) == size {
				return page, nil
			}
		}
	}
	if !passed {
		return nil, fmt.Errorf("%w: the study changed while it was listed; ask again", ErrUnavailable)
	}
	return page, nil
}

// studies returns the Study Instance UIDs that s covers.
func (s Selection) studies(ctx context.Context, r *catalog.Reader, p Principal) ([]string, error) {
	if len(s.StudyInstanceUIDs) > 0 && len(s.PatientIDs) == 0 {
		return s.StudyInstanceUIDs, nil
	}
	q := &Query{Level: LevelStudy, Relational: true}
	add := func(tag tagValue, values []string) {
		if len(values) > 0 {
			q.Keys = append(q.Keys, Key{Tag: tag.tag, VR: tag.vr, Values: values})
		}
	}
	add(keyStudy, s.StudyInstanceUIDs)
	if len(s.PatientIDs) == 0 {
		q.Level = LevelSeries
		add(keySeries, s.SeriesInstanceUIDs)
		return collectStudies(ctx, r, p, q, "")
	}
	var all []string
	keys := q.Keys
	for _, id := range s.PatientIDs { // one query each: Patient ID is no UID and takes no list
		if strings.ContainsAny(id, "*?") {
			return nil, fmt.Errorf("%w: a retrieve request names one Patient ID, without wildcards", ErrMalformed)
		}
		q.Keys = append(keys[:len(keys):len(keys)], Key{Tag: keyPatient.tag, VR: keyPatient.vr, Values: []string{id}})
		some, err := collectStudies(ctx, r, p, q, s.Issuer)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

func collectStudies(ctx context.Context, r *catalog.Reader, p Principal, q *Query, issuer string) ([]string, error) {
	var out []string
	seen := map[string]bool{}
	for m, err := range r.Search(ctx, p, q) {
		if err != nil {
			return nil, err
		}
		if !seen[m.StudyInstanceUID] && m.IssuedBy(issuer) {
			seen[m.StudyInstanceUID] = true
			out = append(out, m.StudyInstanceUID)
		}
	}
	return out, nil
}

func set(list []string) map[string]bool {
	m := make(map[string]bool, len(list))
	for _, s := range list {
		m[s] = true
	}
	return m
}

type tagValue struct {
	tag dicom.Tag
	vr  dicom.VR
}

var (
	keyPatient = tagValue{dicom.PatientID, dicom.LO}
	keyStudy   = tagValue{dicom.StudyInstanceUID, dicom.UI}
	keySeries  = tagValue{dicom.SeriesInstanceUID, dicom.UI}
)
