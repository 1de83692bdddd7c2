package through

import (
	"context"
	"fmt"
	"iter"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

type records = iter.Seq2[ledger.Study, error]

// Studies yields each uncopied study that may meet the clues once, as r has it. Without a clue for
// an index, the newest study comes first.
func (s *Service) Studies(ctx context.Context, r *catalog.Reader, clues query.Clues) iter.Seq2[*catalog.AbsentStudy, error] {
	return func(yield func(*catalog.AbsentStudy, error) bool) {
		seen := map[string]bool{} // a study can have several sources, and several rows in an index
		for record, err := range candidates(ctx, ledger.At(r), clues) {
			if err == nil && seen[record.UID] {
				continue
			}
			var study *catalog.AbsentStudy
			if err == nil {
				seen[record.UID] = true
				study, err = describe(record)
			}
			if !yield(study, err) || err != nil {
				return
			}
		}
	}
}

func describe(record ledger.Study) (*catalog.AbsentStudy, error) {
	answer, err := dicom.Decode(record.Attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, fmt.Errorf("read a study of the migration from %s: %w", record.Source, err)
	}
	answer.Set(dicom.Element{Tag: dicom.SpecificCharacterSet, VR: dicom.CS, Value: []byte("ISO_IR 192")})
	answer.SetStrings(dicom.StudyInstanceUID, record.UID)
	answer.SetStrings(dicom.NumberOfStudyRelatedInstances, fmt.Sprint(record.Instances))
	return catalog.NewAbsentStudy(answer)
}

// candidates reads the ledger by the clue that is likely to select the fewest studies.
func candidates(ctx context.Context, l *ledger.Ledger, clues query.Clues) records {
	by := func(f ledger.Field, values []string, prefix bool) records {
		return concat(values, func(value string) records { return l.Find(ctx, f, value, prefix) })
	}
	switch {
	case len(clues.Studies) > 0:
		return concat(clues.Studies, func(uid string) records { return listed(l.Pending(ctx, uid)) })
	case len(clues.Accessions) > 0:
		return by(ledger.ByAccession, clues.Accessions, !clues.Exact)
	case len(clues.PatientIDs) > 0:
		return by(ledger.ByPatientID, clues.PatientIDs, !clues.Exact)
	case len(clues.Terms) > 0:
		return by(ledger.ByName, clues.Terms, true)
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
func concat(values []string, of func(string) records) records {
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
