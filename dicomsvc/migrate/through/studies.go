package through

import (
	"context"
	"errors"
	"iter"

	"osteon/dicomsvc/internal/distinct"
	"osteon/dicomsvc/migrate"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

type records = iter.Seq2[ledger.Study, error]

// Studies yields each uncopied study that may meet the clues once, with the patient that it has in r.
// Without a clue for an index, the newest study comes first.
func (s *Service) Studies(ctx context.Context, r *catalog.Reader, clues query.Clues) iter.Seq2[*catalog.AbsentStudy, error] {
	return identified(ctx, r, s.candidates(ctx, r, clues))
}

// identified yields the study of each record once.
func identified(ctx context.Context, r *catalog.Reader, candidates records) iter.Seq2[*catalog.AbsentStudy, error] {
	return func(yield func(*catalog.AbsentStudy, error) bool) {
		var seen distinct.Texts // a study can have several sources, and several rows in an index
		for record, err := range candidates {
			if _, isNew := seen.Number(record.UID); err == nil && !isNew {
				continue
			}
			var study *catalog.AbsentStudy
			if err == nil {
				study, err = migrate.Identify(ctx, r, record)
			}
			if !yield(study, err) || err != nil {
				return
			}
		}
	}
}

// candidates asks the catalog's index, unless the ledger answers the clues as well.
func (s *Service) candidates(ctx context.Context, r *catalog.Reader, clues query.Clues) records {
	q := studyindex.Query{From: clues.From, To: clues.To}
	if len(clues.Studies) == 0 && (!clues.Exact || len(clues.Accessions)+len(clues.PatientIDs) == 0) {
		q.Need = clues.Clauses()
	}
	switch {
	case len(q.Need) == 0:
		return s.fromLedger(ctx, r, clues)
	case len(clues.Accessions) > 0:
		q.Order = studyindex.Accession
	case len(clues.PatientIDs) > 0:
		q.Order = studyindex.ID
	}
	return func(yield func(ledger.Study, error) bool) {
		l := ledger.At(r)
		index, err := l.Index(ctx)
		if err != nil {
			yield(ledger.Study{}, err)
			return
		}
		for c, err := range index.Find(ctx, q) {
			if errors.Is(err, catalog.ErrStudiesNotIndexed) {
				s.fromLedger(ctx, r, clues)(yield)
				return
			}
			var study ledger.Study
			var ok bool
			if err == nil {
				study, ok, err = l.Study(ctx, c.Source, c.Card[studyindex.UID])
			}
			if (err != nil || ok && study.State != ledger.Copied) && !yield(study, err) {
				return
			}
		}
	}
}

// fromLedger reads the ledger by the clue that is likely to select the fewest studies.
func (s *Service) fromLedger(ctx context.Context, r *catalog.Reader, clues query.Clues) records {
	l := ledger.At(r)
	switch {
	case len(clues.Studies) > 0:
		return concat(clues.Studies, func(uid string) records { return listed(l.Pending(ctx, uid)) })
	case len(clues.Accessions) > 0:
		return concat(clues.Accessions, func(number string) records { return l.Find(ctx, ledger.ByAccession, number, !clues.Exact) })
	case len(clues.PatientIDs) > 0:
		return concat(clues.PatientIDs, func(id string) records { return l.FindPatient(ctx, id, !clues.Exact) })
	case len(clues.Terms) > 0:
		return concat(clues.Terms, func(term string) records { return s.named(ctx, r, term) })
	}
	jobs, err := l.Jobs(ctx)
	if err != nil {
		return listed(nil, err)
	}
	var shelves []records
	for _, job := range jobs {
		for _, state := range []ledger.State{ledger.Waiting, ledger.Failed} {
			shelves = append(shelves, l.Dated(ctx, job.Source, state, clues.From, clues.To))
		}
	}
	return newestFirst(shelves)
}

// named yields the studies to whose patient the source or a correction has given a name with the term.
func (s *Service) named(ctx context.Context, r *catalog.Reader, term string) records {
	patients, err := s.renamed.find(ctx, r, term)
	if err != nil {
		return listed(nil, err)
	}
	l := ledger.At(r)
	parts := []records{l.Find(ctx, ledger.ByName, term, true)}
	for _, patient := range patients {
		parts = append(parts, l.OfPerson(ctx, patient))
	}
	return concat(parts, func(part records) records { return part })
}

// listed yields err if it is not nil, and the list otherwise.
func listed(list []ledger.Study, err error) records {
	return func(yield func(ledger.Study, error) bool) {
		if err != nil {
			yield(ledger.Study{}, err)
			return
		}
		for _, study := range list {
			if !yield(study, nil) {
				return
			}
		}
	}
}

// concat yields the records of each value in turn.
func concat[T any](values []T, of func(T) records) records {
	return func(yield func(ledger.Study, error) bool) {
		for _, value := range values {
			for study, err := range of(value) {
				if !yield(study, err) {
					return
				}
			}
		}
	}
}

// newestFirst merges sequences that each have their newest study first.
func newestFirst(shelves []records) records {
	type head struct {
		next  func() (ledger.Study, error, bool)
		study ledger.Study
		err   error
		ok    bool
	}
	return func(yield func(ledger.Study, error) bool) {
		heads := make([]head, len(shelves))
		for i, shelf := range shelves {
			next, stop := iter.Pull2(shelf)
			defer stop()
			heads[i].next = next
			heads[i].study, heads[i].err, heads[i].ok = next()
		}
		for {
			var first *head
			for i := range heads {
				h := &heads[i]
				if h.err != nil {
					yield(ledger.Study{}, h.err)
					return
				}
				if h.ok && (first == nil || h.study.When > first.study.When) {
					first = h
				}
			}
			if first == nil || !yield(first.study, nil) {
				return
			}
			first.study, first.err, first.ok = first.next()
		}
	}
}
