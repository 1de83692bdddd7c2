package browse

import (
	"context"
	"errors"
	"iter"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

// This file joins the index of the uncopied studies to that of the stored ones.

// addUncopied gives the pool the studies that a migration has not copied. The queries select them
// for one patient, and while their index is not built.
func (s *search) addUncopied(ctx context.Context, p *pool, queries []catalog.Query) error {
	if migrating, err := s.query.ReadsThrough(ctx, s.who); !migrating || err != nil {
		return err
	}
	index, err := ledger.At(p.reader).Index(ctx)
	if err == nil && s.PatientID == "" && len(index.Sources) > 0 {
		if p.uncopiedCount, err = index.Count(ctx); err == nil {
			p.uncopied, s.asksEach = index, true
			return nil
		}
	}
	if err != nil && !errors.Is(err, catalog.ErrStudiesNotIndexed) {
		return err
	}
	absent, cut, err := s.withAbsent(ctx, queries, s.PatientID == "")
	if err != nil {
		return err
	}
	p.partial = cut && s.filter.labelled == nil && len(s.filter.device) == 0
	return s.addAbsent(ctx, p, absent)
}

// find yields the stored and the uncopied matches in the order of q.
func (s *search) find(ctx context.Context, p *pool, q studyindex.Query) iter.Seq2[*studyindex.Card, error] {
	if p.uncopiedCount == 0 {
		return p.index.Find(q)
	}
	return func(yield func(*studyindex.Card, error) bool) {
		seen := map[string]bool{} // several sources can have one study
		for c, err := range p.uncopied.Find(ctx, q, p.index.Find(q)) {
			shown := true
			if err == nil && c.Source != "" {
				uid := c.Card[studyindex.UID]
				if shown, err = s.showsUncopied(ctx, p.reader, c, q); shown && len(p.uncopied.Sources) > 1 {
					shown, seen[uid] = !seen[uid], true
				}
			}
			if (shown || err != nil) && !yield(c.Card, err) || err != nil {
				return
			}
		}
	}
}

// showsUncopied reports whether a card is a match. Once a part of its study is here, that decides.
func (s *search) showsUncopied(ctx context.Context, r *catalog.Reader, c catalog.AbsentCard, q studyindex.Query) (bool, error) {
	uid := c.Card[studyindex.UID]
	if _, err := r.Study(ctx, uid); !status.IsNotFound(err) {
		return false, err
	}
	if erased, err := r.Erased(ctx, uid); erased || err != nil || !c.Unsure {
		return !erased, err
	}
	line, err := s.absentLine(ctx, r, uid)
	return line != nil && q.Match((*studyindex.Card)(newRow(line))), err
}

// holdUncopied reads a short list of uncopied studies into the pool, which gives an exact total.
func (s *search) holdUncopied(ctx context.Context, p *pool, q studyindex.Query) error {
	alone := *p
	alone.index, q.Extra = new(studyindex.Index), nil
	for c, err := range s.find(ctx, &alone, q) {
		if err != nil {
			return err
		}
		p.absent = append(p.absent, c)
	}
	p.uncopiedCount = 0
	return nil
}

// absentLine describes a study as its source does, or returns nil if nothing of it is awaited.
func (s *search) absentLine(ctx context.Context, r *catalog.Reader, uid string) (*Study, error) {
	if !s.asksEach {
		return s.absent[uid], nil
	}
	m, err := s.query.AbsentStudy(ctx, s.who, r, uid)
	if m == nil {
		return nil, err
	}
	return describeAbsent(m), nil
}
