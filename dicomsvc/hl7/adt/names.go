package adt

import (
	"context"
	"slices"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/birthterm"
	"osteon/raft/catalog"
)

func nameTerm(folded string) string { return folded[:min(len(folded), nameTermBytesMax)] }

// terms index a record by its name and birth date, and by those that can return after an unmerge.
func (r *record) terms() (terms []string) {
	name := r.Values[dicom.PatientName.Keyword()]
	for v := &name; v != nil; v = v.Was {
		for _, group := range catalog.FoldedNames(v.Text) {
			terms = append(terms, nameTerm(group))
		}
	}
	born := r.Values[dicom.PatientBirthDate.Keyword()]
	for v := &born; v != nil; v = v.Was {
		terms = append(terms, birthterm.Of(v.Text)...)
	}
	slices.Sort(terms)
	if terms = slices.Compact(terms); len(terms) > nameTermsMax {
		return []string{anyName}
	}
	return terms
}

// anyName is the term of a record with too many names. Every search reads these records.
const anyName = "*"

// Namesakes returns the patients to whom ADT may have given a name with some start, as
// catalog.FoldedNames gives it. start may also come from birthterm.Starts.
// ok is false if they are more than most, or if the index is not ready.
func Namesakes(ctx context.Context, ring *cluster.View, start string, most int) (patients []catalog.PatientKey, ok bool, err error) {
	if !ring.Records().Indexed(catalog.WorkIdentity) {
		return nil, false, nil
	}
	for _, term := range []string{nameTerm(start), anyName} {
		for r, err := range table.Find(ctx, ring.Records(), term, term+"\xff") {
			if err != nil || len(patients) == most {
				return nil, false, err
			}
			patients = append(patients, r.patient())
		}
	}
	return patients, true, nil
}
