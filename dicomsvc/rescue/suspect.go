package rescue

import (
	"context"
	"io"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	questions "osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// This file finds the studies whose files may name the wrong patient. A table cannot tell
// whose a later instance is, and a table from before edition 6 lists no stray instances.

// suspects holds what a rescue has seen of corrected studies. The keys are Study Instance UIDs.
type suspects struct {
	first       map[[2]string]person // the first known person, by the study as received and as shown
	lastMove    map[string][16]byte
	check       map[string]bool // true for a conflict
	uncorrected map[string]bool
	reports     map[string]bool // a report of the study may be about another patient
	renamed     renamings
}

func newSuspects() suspects {
	return suspects{map[[2]string]person{}, map[string][16]byte{}, map[string]bool{}, map[string]bool{}, map[string]bool{}, newRenamings()}
}

// rule knows no placeholders of the hospital, because a rescue may have no catalog.
var rule catalog.Rule

// A person is the patient whom an instance or a correction names.
type person struct {
	key catalog.PatientKey // an instance may name no issuer
	catalog.Traits
}

func (p person) resembles(q person) bool { return rule.Same(p.Traits, q.Traits) }

// differs reports whether p and q seem to be two people.
func (p person) differs(q person) bool {
	return rule.Conflict(p.Traits, q.Traits) || p.key.ID != q.key.ID && p.key.ID != "" && q.key.ID != "" && !p.resembles(q)
}

// note lists a study under CheckPatient, and under PatientConflicts too if conflict is set.
func (s suspects) note(study string, conflict bool) { s.check[study] = s.check[study] || conflict }

// decided notes the studies about whose patient the ring had an open question. A table has the moves
// before the doubts.
func (s suspects) decided(c catalog.Command) {
	switch c := c.(type) {
	case catalog.CarryCorrection:
		s.renamed.decided(c.Record)
		if c.Record.Kind == catalog.MoveStudy {
			s.lastMove[c.Record.Study] = c.Record.ID
		}
	case catalog.Doubt:
		if c.Kind != 0 && c.Move == s.lastMove[c.Study] {
			s.note(c.Study, c.Kind == catalog.QCMove)
		}
	case catalog.CarryRecord:
		if study := questions.StudyWithMovedReport(c.Record); study != "" {
			s.note(study, true)
			s.reports[study] = true
		}
	}
}

// isInQuestion reports whether an object of a study may describe images that went to another patient.
func (s suspects) isInQuestion(study, class string) bool {
	return s.reports[study] && !query.IsImageOrWaveform(class)
}

func (s suspects) report(r *Report) {
	for _, study := range s.renamed.unexplained() {
		s.note(study, true)
	}
	r.CheckPatient, r.Uncorrected = slices.Sorted(maps.Keys(s.check)), slices.Sorted(maps.Keys(s.uncorrected))
	r.PatientConflicts = slices.DeleteFunc(slices.Clone(r.CheckPatient), func(study string) bool { return !s.check[study] })
}

// screen notes the study of an instance that may leave under the wrong patient. change is nil if
// the instance leaves as it was received, and named is nil if its header cannot be parsed.
func (r *run) screen(ctx context.Context, study, shownIn string, change *catalog.Amendment, in *erasure.ManifestInstance, named *person) {
	s := r.suspects
	later := r.table.amended.renamed[study] && r.cameLater(ctx, in)
	if change == nil || change.PatientKey.ID == "" {
		if later {
			s.note(shownIn, false)
		}
		return
	}
	if r.table.Head.Strays && !later || s.check[shownIn] {
		return
	}
	if named == nil {
		s.note(shownIn, false)
		return
	}
	s.compare(study, shownIn, change, *named, in.Provenance.At, later)
}

// compare judges an instance for which the table does not vouch, by the person whom it named.
func (s suspects) compare(study, shownIn string, change *catalog.Amendment, named person, arrived time.Time, later bool) {
	// Without NewPatient, shown has only the traits that were corrected.
	shown := person{trimmed(change.PatientKey), catalog.TraitsOf(change.PatientAttributes)}
	renames := change.NewPatient || len(change.PatientAttributes) > 0
	losesIdentity := func(p person) bool { return renames && rule.Knows(p.Traits) && !p.resembles(shown) }
	switch sameID := named.key.ID == shown.key.ID; {
	case change.NewPatient && sameID && named.resembles(shown): // its sender knew of the correction
		return
	case later, !change.NewPatient && !sameID:
		s.note(shownIn, losesIdentity(named) && named.differs(shown))
	case change.NewPatient && !named.resembles(shown): // a correct merge or move looks like this too
		s.note(shownIn, false)
		if rule.Knows(named.Traits) && named.differs(shown) {
			s.renamed.add(renaming{study, shownIn, named.key, shown.key}, arrived)
		}
	}
	key := [2]string{study, shownIn}
	first := s.first[key]
	if named.differs(first) {
		s.note(shownIn, losesIdentity(named) || losesIdentity(first))
	}
	if !rule.Knows(first.Traits) {
		s.first[key] = named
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

// receivedHeader reads the header with which an instance arrived.
func receivedHeader(ctx context.Context, in *erasure.ManifestInstance, from erasure.Object, limits dicom.Limits) (*dicom.Dataset, error) {
	size := in.Size
	if in.PixelOffset > 0 && !dicom.SyntaxOf(in.TransferSyntaxUID).Deflated {
		size = min(size, in.PixelOffset)
	}
	data, w := io.Pipe()
	copied := make(chan error)
	go func() { copied <- w.CloseWithError(from.CopyRange(ctx, w, 0, size)) }() // ends when data is closed
	scanner := dicom.TakeScanner(data, in.TransferSyntaxUID, limits)
	defer dicom.ReturnScanner(scanner)
	header, err := scanner.Header()
	data.Close()
	<-copied
	return header, err
}

func personIn(header *dicom.Dataset) person {
	key := catalog.PatientKey{Issuer: header.String(dicom.IssuerOfPatientID), ID: header.String(dicom.PatientID)}
	return person{trimmed(key), catalog.TraitsIn(header)}
}
