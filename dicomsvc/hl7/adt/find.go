package adt

import (
	"context"
	"iter"

	"osteon/dicomsvc/cluster"
	"osteon/raft/catalog"
)

// Starts say where in the index of patients to look.
type Starts struct {
	// IDs begin patient IDs. Names begin names or birth dates, as the start of Namesakes does.
	IDs, Names []string
}

// Candidates calls visit with patients whom ADT has named, until it returns false. A patient can
// come more than once. If the ring has up to most patients, all are visited, and otherwise up to
// most for each start. isCut is set if that left out a patient with one of the starts.
func Candidates(ctx context.Context, ring *cluster.View, at Starts, most int, visit func(Record) bool) (isCut bool, _ error) {
	records := ring.Records()
	count, err := records.Reader().CountWork(ctx, catalog.WorkIdentity, "", most+1)
	if err != nil {
		return false, err
	}
	lists := []iter.Seq2[*record, error]{table.Scan(ctx, records.Reader(), "", "")}
	if count > most && records.Indexed(catalog.WorkIdentity) {
		lists = lists[:0]
		for _, start := range at.IDs {
			lists = append(lists, table.FindID(ctx, records, start))
		}
		for _, start := range append(at.Names, anyName) {
			lists = append(lists, table.Find(ctx, records, nameTerm(start), nameTerm(start)+"\xff"))
		}
	}
	left := readsMax
	for _, list := range lists {
		if left--; left <= 0 {
			return true, nil
		}
		read := 0
		for r, err := range list {
			if read++; err == nil && read > most {
				isCut = true
				break
			}
			var now Record
			if err == nil {
				now, err = Current(ctx, records.Reader(), r.patient())
			}
			if err != nil || len(now.Values) > 0 && !visit(now) {
				return isCut, err
			}
		}
		left -= read
	}
	return isCut, nil
}

// WithID returns the patients of all issuers who have an ID, and of whom ADT has said something.
func WithID(ctx context.Context, ring *cluster.View, id string) (patients []catalog.PatientKey, _ error) {
	for r, err := range table.FindID(ctx, ring.Records(), id+`\`) {
		if err != nil {
			return nil, err
		}
		patients = append(patients, r.patient())
	}
	return patients, nil
}
