package importer

import (
	"context"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// This file makes a second import repeat the first. The first may have written a local patient into
// the files. Any other header would be a further version of the image, which a curator must judge.

// A precedent says how the archive has stored a file, or another file of the same study and person.
type precedent struct {
	// issuer is the one that the stored file has in the catalog.
	issuer string
	// as is what an import wrote into the header on the day at. It is nil if the header was not changed.
	as *Target
	at time.Time
}

// precedentFor returns the precedent of a file, or nil if it has none.
func (r *run) precedentFor(ctx context.Context, header *dicom.Dataset, held holding) (*precedent, error) {
	for _, version := range held.versions {
		// If the stored file cannot be read, this import may be what brings it back.
		switch p, err := r.precedentIn(ctx, version, header); {
		case err != nil && r.target != nil:
			t := r.target.filing(catalog.RuleOf(r.cfg.Catalog), subjectOf(header).traits())
			return &precedent{issuer: t.key.Issuer, as: t, at: version.Instance.ReceivedAt}, nil
		case err != nil && admits(patientOf(header), version.Instance.PatientKey):
			return &precedent{issuer: version.Instance.PatientKey.Issuer}, nil
		case p != nil || err != nil:
			return p, err
		}
	}
	own := subjectOf(header)
	if r.target != nil || held.study == nil ||
		admits(patientOf(header), held.study.PatientKey) && own.traits() == catalog.TraitsOf(held.study.PatientAttributes) {
		return nil, nil
	}
	// The file may be the rest of an import that was interrupted.
	siblings, err := r.firstOfEachSeries(ctx, own.Study)
	for _, sibling := range siblings {
		p, err := r.precedentIn(ctx, sibling, header)
		if err != nil {
			return nil, err
		} else if p != nil && p.as != nil {
			p.at = r.cfg.Now()
			return p, nil
		}
	}
	return nil, err
}

func (r *run) firstOfEachSeries(ctx context.Context, study string) (list []catalog.Located, _ error) {
	reader, done, err := r.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return nil, err
	}
	defer done()
	for in, err := range reader.Served(ctx, study, "") {
		if err != nil {
			return nil, err
		}
		if len(list) == 0 || list[len(list)-1].Instance.SeriesInstanceUID != in.Instance.SeriesInstanceUID {
			list = append(list, in.Located)
		}
	}
	return list, nil
}

// precedentIn returns nil unless a stored version came with the patient and the study of a header.
func (r *run) precedentIn(ctx context.Context, version catalog.Located, header *dicom.Dataset) (*precedent, error) {
	stored, err := r.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(version))
	if err != nil {
		return nil, err
	}
	p, own, now := &precedent{issuer: version.Instance.PatientKey.Issuer}, subjectOf(header), subjectOf(stored)
	if own == now {
		return p, nil
	}
	notes := dicom.ItemsOf(stored, dicom.OriginalAttributesSequence)
	if len(notes) == 0 {
		return nil, nil
	}
	note := notes[len(notes)-1]
	p.at, err = time.Parse(noteDate, note.String(dicom.AttributeModificationDateTime))
	if err != nil || note.String(dicom.ReasonForTheAttributeModification) != noteReason {
		return nil, nil // no import wrote the note
	}
	for _, modified := range dicom.ItemsOf(note, dicom.ModifiedAttributesSequence) {
		for _, el := range modified.Elements {
			stored.Set(el)
		}
	}
	if own != subjectOf(stored) {
		return nil, nil
	}
	p.as = Identity{version.Instance.PatientKey, now.traits()}.target()
	p.as.order = dicom.ItemWith(dicom.AccessionNumber, now.Accession)
	return p, nil
}
