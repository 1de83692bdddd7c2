package browse

import (
	"context"
	"errors"
	"math"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

// A pool holds the studies that a search chooses from.
type pool struct {
	reader  *catalog.Reader
	index   *studyindex.Index
	absent  []*studyindex.Card // of which nothing is stored yet
	partial bool               // matches may be missing

	// uncopied stands in for absent if its count is not 0.
	uncopied      *catalog.AbsentIndex
	uncopiedCount int
}

// need returns the clauses of a filter and of the caller's limits.
func (s *search) need(f *filter) []studyindex.Clause { return append(f.clauses(), s.within...) }

func (s *search) indexQuery(p *pool, f *filter) studyindex.Query {
	return studyindex.Query{
		Need: s.need(f), From: f.from, To: f.to, Extra: p.absent,
		Match: func(c *studyindex.Card) bool { return s.allowsIssuer((*row)(c)) && f.matches((*row)(c)) },
		Order: orders[s.order], Reverse: s.descending != (s.order == dateOrder),
	}
}

// pageOf reads the studies of the requested page, and counts the matches.
func (s *search) pageOf(ctx context.Context, p *pool, f *filter) (Page, error) {
	page, q := Page{Studies: []Study{}}, s.indexQuery(p, f)
	isAll := s.reach.All() && len(q.Need) == 0 && q.From+q.To == ""
	if isAll && p.index.Scanner == nil && p.uncopiedCount <= countMax {
		if err := s.holdUncopied(ctx, p, q); err != nil {
			return Page{}, err
		}
		return s.pageOfAll(ctx, p, f)
	}
	enough, err := s.countBound(p)
	if err != nil {
		return Page{}, err
	}
	for c, err := range s.find(ctx, p, q) {
		position := page.Total - s.Offset
		if errors.Is(err, studyindex.ErrSpent) || err == nil && position > s.Limit && page.Total >= enough {
			page.AtLeast = true
			break
		}
		onPage, covered := position >= 0 && position < s.Limit, true
		if err == nil && (onPage || s.checkEach) {
			covered, err = s.reach.Covers(ctx, c[studyindex.UID])
		}
		if err == nil && covered && onPage {
			err = s.show(ctx, p.reader, &page, c[studyindex.UID])
		}
		if err != nil {
			return Page{}, err
		}
		if !covered {
			continue
		}
		page.Total++
		left, known := p.index.Left()
		if known && !s.checkEach && p.uncopiedCount == 0 && (position >= s.Limit || position+left < 0) {
			page.Total += left // none of them is on the page
			break
		}
		if position == s.Limit && s.checkEach {
			page.AtLeast = true // each further match would cost several reads
			break
		}
		if position == s.Limit && s.RoughTotal {
			if p.index.Allow(countSeeksMax); p.uncopied != nil {
				p.uncopied.Allow(countSeeksMax)
			}
		}
	}
	return page, nil
}

// countBound returns the total at which counting stops behind the page. Programs compute their
// pages from the first total, so it is exact unless they ask for less or the archive is very large.
func (s *search) countBound(p *pool) (int, error) {
	stored, err := p.index.Count()
	switch isLarge := stored+p.uncopiedCount > exactStudiesMax; {
	case s.RoughTotal && isLarge:
		return largeRoughMax, err
	case s.RoughTotal:
		return s.roughMax, err
	case isLarge:
		return largeCountMax, err
	}
	return math.MaxInt, err
}

// pageOfAll is pageOf without any condition. The index knows the total, so the page is approached
// from the nearer end.
func (s *search) pageOfAll(ctx context.Context, p *pool, f *filter) (Page, error) {
	stored, err := p.index.Count()
	page, q := Page{Studies: []Study{}, Total: stored + len(p.absent)}, s.indexQuery(p, f)
	skip, size := s.Offset, min(s.Limit, page.Total-s.Offset)
	if size <= 0 || err != nil {
		return page, err
	}
	behind := page.Total - skip - size
	fromEnd := behind < skip
	byDays := s.order == dateOrder && len(p.absent) == 0 && min(skip, behind) > s.Limit
	if byDays {
		fromEnd = q.Reverse // days are counted from the newest
	}
	if fromEnd {
		skip, q.Reverse = behind, !q.Reverse
	}
	if byDays {
		day, skipped, err := p.index.SkipDays("", "", skip, func(string) bool { return true })
		if err != nil {
			return Page{}, err
		}
		q.To, skip = day, skip-skipped
	}
	for c, err := range p.index.Find(q) {
		if skip--; err == nil && skip < 0 {
			err = s.show(ctx, p.reader, &page, c[studyindex.UID])
		}
		if err != nil {
			return Page{}, err
		}
		if skip == -size {
			break
		}
	}
	if fromEnd {
		slices.Reverse(page.Studies)
	}
	return page, nil
}

func (s *search) allowsIssuer(r *row) bool {
	return s.issuers == nil || slices.Contains(s.issuers, r[studyindex.Issuer])
}

// show adds a study to the page as the reader has it, unless it has nothing to show.
func (s *search) show(ctx context.Context, r *catalog.Reader, page *Page, uid string) error {
	absent, err := s.absentLine(ctx, r, uid)
	if err != nil {
		return err
	}
	stored, err := r.Study(ctx, uid)
	if status.IsNotFound(err) || err == nil && stored.Instances == 0 {
		if absent != nil {
			page.Studies = append(page.Studies, *absent)
		}
		return nil
	}
	if err != nil {
		return err
	}
	study, err := describe(stored)
	if absent != nil {
		study.Awaited = true
		study.Series, study.Instances = max(study.Series, absent.Series), max(study.Instances, absent.Instances)
	}
	if s.PatientID == "" || study.PatientID == s.PatientID {
		page.Studies = append(page.Studies, study)
	}
	return err
}
