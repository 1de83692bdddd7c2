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

// This file finds the studies whose files may name the wrong patient. A table cannot tell
// whose a later instance is, and a table from before edition 6 lists no stray instances.

// suspects holds what a rescue has seen of corrected studies. The keys are Study Instance UIDs.
type suspects struct {
	first              map[[2]string]catalog.Traits // the first known person, by the study as received and as shown
	lastMove           map[string][16]byte
	check, uncorrected map[string]bool
}

func newSuspects() suspects {
	return suspects{map[[2]string]catalog.Traits{}, map[string][16]byte{}, map[string]bool{}, map[string]bool{}}
}

// decided notes the studies about whose patient the ring had an open question. A table has the moves
// before the doubts.
func (s suspects) decided(c catalog.Command) {
	switch c := c.(type) {
	case catalog.CarryCorrection:
		if c.Record.Kind == catalog.MoveStudy {
			s.lastMove[c.Record.Study] = c.Record.ID
		}
	case catalog.Doubt:
		if c.Kind != 0 && c.Move == s.lastMove[c.Study] {
			s.check[c.Study] = true
		}
	}
}

func (s suspects) report(r *Report) {
	r.CheckPatient, r.Uncorrected = slices.Sorted(maps.Keys(s.check)), slices.Sorted(maps.Keys(s.uncorrected))
}

// screen notes the study of an instance that may leave under the wrong patient. change is nil if
// the instance leaves as it was received.
func (r *run) screen(ctx context.Context, study, shownIn string, change *catalog.Amendment, in *erasure.ManifestInstance, from erasure.Object) {
	if r.table.amended.renamed[study] && r.cameLater(ctx, in) {
		r.suspects.check[shownIn] = true
	}
	if change == nil || change.PatientKey.ID == "" || r.table.Head.Strays || r.suspects.check[shownIn] {
		return
	}
	id, named, err := receivedPatient(ctx, in, from)
	key := [2]string{study, shownIn}
	first := r.suspects.first[key]
	if !first.Known() {
		r.suspects.first[key] = named
	}
	fits := id == change.PatientKey.ID
	if shown := catalog.TraitsOf(change.PatientAttributes); change.NewPatient {
		fits = named == shown || named.Alike(shown)
	}
	if err != nil || !fits || named.Contradicts(first) {
		r.suspects.check[shownIn] = true
	}
}

// cameLater reports whether the table was written without an instance. A table from a node's
// catalog has the time of the rescue, so only that catalog can tell.
func (r *run) cameLater(ctx context.Context, in *erasure.ManifestInstance) bool {
	if r.cfg.Catalog != nil && !r.tableNewer {
		if _, err := r.cfg.Catalog.Find(ctx, in.Version); err != nil {
			return true
		}
	}
	return in.Provenance.At.After(r.table.Head.Made)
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
	return header.String(dicom.PatientID), catalog.TraitsIn(header), nil
}
