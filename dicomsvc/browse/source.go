package browse

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

// A source reads studies from the catalog and this node's backlog.
type source struct {
	catalog *catalog.Catalog
	backlog *backlog.Queue
}

// withPool lends use the candidates of the search, all from one moment.
func (s *search) withPool(ctx context.Context, use func(*pool) error) error {
	r, done, err := s.source.backlog.ReaderFor(ctx, backlog.Subject{})
	if err != nil {
		return err
	}
	defer done()
	if r == s.source.catalog.Reader { // which would follow the log
		if r, err = s.source.catalog.With(nil); err != nil {
			return err
		}
		defer r.Close()
	}
	p, queries := &pool{reader: r}, s.filter.indexedQueries()
	if s.PatientID != "" {
		queries = []catalog.Query{s.filter.queryFor(dicom.PatientID, s.PatientID, 0)}
	}
	if err := s.addUncopied(ctx, p, queries); err != nil {
		return err
	}
	if s.PatientID != "" {
		err = s.addMatches(ctx, p, queries, s.candidatesMax)
	} else {
		err = catalog.ReadStudyIndex(ctx, r, s.need(&s.filter), func(x *studyindex.Index) error {
			p.index = x
			return use(p)
		})
		if !errors.Is(err, catalog.ErrStudiesNotIndexed) {
			return err
		}
		err = s.addUnindexed(ctx, p)
	}
	if err != nil {
		return err
	}
	return use(p)
}

// addAbsent adds the studies of which nothing is here. For the others the stored attributes decide.
func (s *search) addAbsent(ctx context.Context, p *pool, rows []*row) error {
	if len(s.filter.device) > 0 {
		return nil
	}
	for _, r := range rows {
		stored, err := p.reader.Study(ctx, r.uid())
		if status.IsNotFound(err) || err == nil && stored.Instances == 0 {
			p.absent = append(p.absent, (*studyindex.Card)(r))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// addUnindexed stands in for an index that is not built. It finds the same matches, more slowly.
func (s *search) addUnindexed(ctx context.Context, p *pool) error {
	if labelled := s.filter.labelled; labelled != nil && len(labelled) <= s.rowsMax {
		return s.addStudies(ctx, p, slices.Collect(maps.Keys(labelled)))
	}
	p.index = &studyindex.Index{Scanner: &studyindex.Scanner{
		First: min(s.Offset, s.rowsMax) + s.Limit + s.roughMax, Most: s.rowsMax,
		Read: func(q studyindex.Query, visit func(*studyindex.Card, string) bool) error {
			return catalog.ScanStudyCards(ctx, p.reader, q, visit)
		},
	}}
	return nil
}

// addMatches fills the pool with up to most matches of each query.
func (s *search) addMatches(ctx context.Context, p *pool, queries []catalog.Query, most int) error {
	var uids []string
	for _, q := range queries {
		q.Level, q.Limit, q.Stats = catalog.LevelStudy, most+1, &catalog.Stats{}
		for m, err := range p.reader.Search(ctx, catalog.Principal{}, &q) {
			if errors.Is(err, catalog.ErrInvalid) {
				err = fmt.Errorf("%w: %w", status.ErrMalformed, err)
			}
			if err != nil {
				return err
			}
			if s.PatientID == "" || m.PatientKey.ID == s.PatientID { // the catalog takes * for a wildcard
				uids = append(uids, m.StudyInstanceUID)
			}
		}
		p.partial = p.partial || q.Stats.Matched > most
	}
	return s.addStudies(ctx, p, uids)
}

func (s *search) addStudies(ctx context.Context, p *pool, uids []string) (err error) {
	cards, need := make(map[string]*studyindex.Card, len(uids)), s.need(&s.filter)
	for i := 0; i < len(uids) && err == nil; i++ {
		cards[uids[i]], err = catalog.StudyCard(ctx, p.reader, uids[i], need)
	}
	p.index = &studyindex.Index{Changed: cards}
	return err
}

// queryFor returns a query for one key and for the dates and modalities of f.
func (f *filter) queryFor(tag dicom.Tag, value string, names catalog.NameMatching) catalog.Query {
	q := catalog.Query{Extended: catalog.Extended{Names: names}}
	add := func(tag dicom.Tag, values ...string) {
		q.Keys = append(q.Keys, catalog.Key{Tag: tag, VR: dicom.VROf(tag), Values: values})
	}
	add(tag, value)
	if f.from+f.to != "" {
		add(dicom.StudyDate, f.from+"-"+f.to)
	}
	if len(f.modalities) > 0 {
		add(dicom.ModalitiesInStudy, strings.Fields(strings.ToUpper(strings.Join(f.modalities, "")))...)
	}
	return q
}

// indexedQueries returns the queries that the catalog's indexes can answer for f. They find the
// beginnings of IDs, of accession numbers and of the words of names.
func (f *filter) indexedQueries() []catalog.Query {
	starting := func(tag dicom.Tag, t term) []catalog.Query {
		queries := []catalog.Query{f.queryFor(tag, t.raw+"*", 0)}
		if upper := strings.ToUpper(t.raw); upper != t.raw {
			queries = append(queries, f.queryFor(tag, upper+"*", 0))
		}
		return queries
	}
	switch {
	case len(f.accession) > 0:
		return starting(dicom.AccessionNumber, f.accession[0])
	case len(f.id) > 0:
		return starting(dicom.PatientID, f.id[0])
	case len(f.name) == 1:
		return f.nameQueries(f.name[0])
	case len(f.name) > 0 || len(f.text) == 0:
		return []catalog.Query{f.queryFor(dicom.PatientName, typed(f.name), catalog.NamesByPrefix)}
	}
	var queries []catalog.Query
	for _, t := range selective(f.text) {
		queries = slices.Concat(queries, starting(dicom.AccessionNumber, t), starting(dicom.PatientID, t))
		queries = append(queries, f.nameQueries(t)...)
	}
	return queries
}

// nameQueries returns the queries for a word of a name. In a script without spaces, the word can
// be a family name followed by a given name, which the index holds apart.
func (f *filter) nameQueries(t term) []catalog.Query {
	queries := []catalog.Query{f.queryFor(dicom.PatientName, t.raw, catalog.NamesByPrefix)}
	runes := []rune(t.raw)
	for n := 1; t.word.IsUnspaced() && n < len(runes) && n <= familyRunesMax; n++ {
		name := string(runes[:n]) + " " + string(runes[n:])
		queries = append(queries, f.queryFor(dicom.PatientName, name, catalog.NamesByPrefix))
	}
	return queries
}

// selective returns the terms to look up in the indexes: the longest, with dates and years last.
func selective(terms []term) []term {
	weight := func(t term) int {
		if t.days != nil || t.isYear || t.sex != 0 {
			return 0
		}
		return len(t.raw)
	}
	sorted := slices.SortedStableFunc(slices.Values(terms), func(a, b term) int { return weight(b) - weight(a) })
	return sorted[:min(len(sorted), indexedTermsMax)]
}
