package query

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Finder lists instances as a principal sees them, but it asks for no permission and writes no
// audit record. It serves the Service and the archive's own workers. It is safe for concurrent use.
type Finder struct {
	rulers atomic.Pointer[func(title string) Ruler]
	ranker atomic.Pointer[Ranker]

	guard      *access.Guard
	backlog    *backlog.Queue
	source     *retrieve.Source
	sites      siteCache
	identities *identity.Service // New sets it; it may be nil
	service    *Config           // New sets it

	elsewhere atomic.Pointer[Elsewhere] // see Service.ReadThrough
}

// NewFinder returns a Finder that sees the applied catalog and the instances that wait in queue.
func NewFinder(guard *access.Guard, queue *backlog.Queue, source *retrieve.Source) *Finder {
	return &Finder{guard: guard, backlog: queue, source: source}
}

// Covers reports whether the view of p includes a study.
func (f *Finder) Covers(ctx context.Context, p catalog.Principal, study string) (bool, error) {
	return f.scopeOf(p, access.Retrieve).study(ctx, study)
}

// selected calls visit with every served version that s names, until visit returns false.
func (f *Finder) selected(ctx context.Context, p catalog.Principal, s Selection, visit func(*retrieve.Instance) bool) error {
	var studies []string
	if len(s.SOPInstanceUIDs) == 0 || len(s.PatientIDs) > 0 {
		var err error
		if studies, err = f.studiesOf(ctx, p, s); err != nil {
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
		return f.selectedByUID(ctx, p, s, allowed, visit)
	}
	for _, study := range studies {
		if s.leftOut[study] {
			continue
		}
		if more, err := f.EachOfStudy(ctx, p, s, study, visit); !more || err != nil {
			return err
		}
	}
	return nil
}

func (f *Finder) studiesOf(ctx context.Context, p catalog.Principal, s Selection) ([]string, error) {
	r, done, err := f.backlog.ReaderFor(ctx, backlog.Subject{Studies: s.StudyInstanceUIDs, Instances: s.SOPInstanceUIDs, Outline: true})
	if err != nil {
		return nil, err
	}
	defer done()
	if len(s.StudyInstanceUIDs) > 0 && f.guard.FollowsLinks(p) {
		s.Issuer = "" // the caller may have found these studies under a linked identity
	}
	return s.studies(ctx, f.guard.Reader(r, p), p)
}

func (f *Finder) selectedByUID(ctx context.Context, p catalog.Principal, s Selection, studies map[string]bool, visit func(*retrieve.Instance) bool) error {
	series := set(s.SeriesInstanceUIDs)
	for _, uid := range s.SOPInstanceUIDs {
		in, err := f.servedAs(ctx, p, uid, s.Original)
		if status.IsNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		if len(studies) > 0 && !studies[in.ShownIn()] || len(series) > 0 && !series[in.SeriesInstanceUID] {
			continue
		}
		if !visit(in) {
			return nil
		}
	}
	return nil
}

func (f *Finder) servedAs(ctx context.Context, p catalog.Principal, sopInstanceUID string, original bool) (*retrieve.Instance, error) {
	r, done, err := f.backlog.ReaderOf(ctx, backlog.Subject{Instances: []string{sopInstanceUID}})
	if err != nil {
		return nil, err
	}
	defer done()
	l, err := f.guard.Reader(r, p).ServedAs(ctx, sopInstanceUID)
	if err != nil {
		return nil, err
	}
	return (&server{finder: f, reader: r, original: original}).instance(ctx, l)
}

// EachOfStudy calls visit for each served instance of one study that s names; it ignores the view
// of p. It holds no catalog reader while visit runs. more is false if visit ended the listing by
// returning false.
func (f *Finder) EachOfStudy(ctx context.Context, p catalog.Principal, s Selection, study string, visit func(*retrieve.Instance) bool) (more bool, err error) {
	series := set(s.SeriesInstanceUIDs)
	var last *retrieve.Instance
	// Each page walks the study from its beginning to where the last one ended: growing pages keep that near linear.
	for size := instancesPage; ; size = min(2*size, instancesPageMax) {
		page, err := f.pageOfStudy(ctx, p, study, s, last, size, series)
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
func (f *Finder) pageOfStudy(ctx context.Context, p catalog.Principal, study string, s Selection, last *retrieve.Instance, size int, series map[string]bool) ([]*retrieve.Instance, error) {
	r, done, err := f.backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return nil, err
	}
	defer done()
	var page []*retrieve.Instance
	passed, out := last == nil, &server{finder: f, reader: r, original: s.Original}
	for l, err := range f.guard.Reader(r, p).Served(ctx, study, only(s.SeriesInstanceUIDs)) {
		switch {
		case err != nil:
			return nil, err
		case !passed:
			passed = l.Instance.Version == last.Located().Instance.Version
		case len(series) == 0 || series[l.Instance.SeriesInstanceUID]:
			in, err := out.instance(ctx, l)
			if page = append(page, in); len(page) == size || err != nil {
				return page, err
			}
		}
	}
	if !passed {
		return nil, fmt.Errorf("%w: the study changed while it was listed; ask again", status.ErrUnavailable)
	}
	return page, nil
}

// studies returns the Study Instance UIDs that s covers.
func (s Selection) studies(ctx context.Context, r *catalog.Reader, p catalog.Principal) ([]string, error) {
	if len(s.StudyInstanceUIDs) > 0 && len(s.PatientIDs) == 0 {
		return s.StudyInstanceUIDs, nil
	}
	q := &catalog.Query{Level: catalog.LevelStudy, Relational: true}
	add := func(tag tagValue, values []string) {
		if len(values) > 0 {
			q.Keys = append(q.Keys, catalog.Key{Tag: tag.tag, VR: tag.vr, Values: values})
		}
	}
	add(keyStudy, s.StudyInstanceUIDs)
	if len(s.PatientIDs) == 0 {
		q.Level = catalog.LevelSeries
		add(keySeries, s.SeriesInstanceUIDs)
		return collectStudies(ctx, r, p, q, "")
	}
	var all []string
	keys := q.Keys
	for _, id := range s.PatientIDs { // one query each: Patient ID is no UID and takes no list
		if strings.ContainsAny(id, "*?") {
			return nil, fmt.Errorf("%w: a retrieve request must name one Patient ID, without wildcards", status.ErrMalformed)
		}
		q.Keys = append(keys[:len(keys):len(keys)], catalog.Key{Tag: keyPatient.tag, VR: keyPatient.vr, Values: []string{id}})
		some, err := collectStudies(ctx, r, p, q, s.Issuer)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

func collectStudies(ctx context.Context, r *catalog.Reader, p catalog.Principal, q *catalog.Query, issuer string) ([]string, error) {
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

// only returns the one element of list, or "" if it has none or several.
func only(list []string) string {
	if len(list) == 1 {
		return list[0]
	}
	return ""
}
