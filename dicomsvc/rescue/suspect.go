package rescue

import (
	"context"
	"io"
	"maps"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// This file finds the corrected studies whose files may name the wrong patient. A table cannot tell
// whose a later instance is, and a table from before edition 6 lists no stray instances.

// suspects holds what a rescue has seen of corrected studies. The keys are Study Instance UIDs.
type suspects struct {
	first              map[string]catalog.Traits // of the first instance that was read
	check, uncorrected map[string]bool
}

func newSuspects() suspects {
	return suspects{map[string]catalog.Traits{}, map[string]bool{}, map[string]bool{}}
}

func (s suspects) report(r *Report) {
	r.CheckPatient, r.Uncorrected = slices.Sorted(maps.Keys(s.check)), slices.Sorted(maps.Keys(s.uncorrected))
}

// screen notes the study of an instance that may leave under the wrong patient.
func (r *run) screen(ctx context.Context, study string, in *erasure.ManifestInstance, from erasure.Object) {
	shownIn, _, change, amended := r.table.amended.of(study, in)
	if in.Provenance.At.After(r.table.Head.Made) && r.table.amended.renamed[study] {
		r.suspects.check[shownIn] = true
	}
	if !amended || change.PatientKey.ID == "" || r.table.Head.Strays || r.suspects.check[shownIn] {
		return
	}
	id, named, err := receivedPatient(ctx, in, from)
	first, seen := r.suspects.first[study]
	if !seen {
		r.suspects.first[study] = named
	}
	fits := id == change.PatientKey.ID
	if shown := catalog.TraitsOf(change.PatientAttributes); change.NewPatient {
		fits = named == shown || named.Alike(shown)
	}
	if err != nil || !fits || named.Contradicts(first) {
		r.suspects.check[shownIn] = true
	}
}

// receivedPatient reads the patient whom an instance named on arrival.
func receivedPatient(ctx context.Context, in *erasure.ManifestInstance, from erasure.Object) (id string, _ catalog.Traits, _ error) {
	data, w := io.Pipe()
	copied := make(chan error)
	go func() { copied <- w.CloseWithError(from.CopyRange(ctx, w, 0, in.Size)) }() // ends when data is closed
	scanner := dicom.TakeScanner(data, in.TransferSyntaxUID, dicom.LeanLimits)
	defer dicom.ReturnScanner(scanner)
	header, err := scanner.Header()
	data.Close()
	if <-copied; err != nil {
		return "", catalog.Traits{}, err
	}
	return header.String(dicom.PatientID), catalog.Traits{
		Name: header.String(dicom.PatientName), BirthDate: header.String(dicom.PatientBirthDate), Sex: header.String(dicom.PatientSex),
	}, nil
}
