package importer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// This file recognizes the ring's own discs. Their files have the corrections and the issuer of the
// day on which they left, so they would otherwise be further versions for a curator to judge.

// isOwnCopy reports whether a file differs from the served version only in what this ring changed
// when the file left. It is false if that version cannot be read, because the file may then mend it.
func (r *run) isOwnCopy(ctx context.Context, o *object, held holding) bool {
	notes := dicom.ItemsOf(o.header, dicom.OriginalAttributesSequence)
	if len(notes) == 0 || held.instance == nil || dicom.SyntaxOf(o.syntax).Deflated {
		return false
	}
	in := retrieve.NewInstance(held.versions[0])
	stored, err1 := r.cfg.Source.StoredHeader(ctx, in)
	times, err2 := r.timesOfChanges(ctx, held)
	if cmp.Or(err1, err2) != nil {
		return false
	}
	notes = notes[min(len(notes), len(dicom.ItemsOf(stored, dicom.OriginalAttributesSequence))):]
	var changed []dicom.Tag
	for _, note := range notes {
		if !slices.ContainsFunc(times, func(at time.Time) bool { return transform.IsNoteOf(note, at) }) {
			return false // another archive has changed the file, and a curator must see that
		}
		for _, modified := range dicom.ItemsOf(note, dicom.ModifiedAttributesSequence) {
			for _, el := range modified.Elements {
				changed = append(changed, el.Tag)
			}
		}
	}
	has, err1 := digestWithout(stored, changed)
	gets, err2 := digestWithout(o.header, changed)
	if len(notes) == 0 || has != gets || cmp.Or(err1, err2) != nil {
		return false
	}
	object, err := r.cfg.Source.Open(retrieve.Uncached(ctx), in)
	if err != nil {
		return false
	}
	defer object.Close()
	pixelsAt := held.instance.PixelOffset
	has, err1 = dicom.ContentDigest(object.Section(pixelsAt, held.instance.Size-pixelsAt), held.instance.TransferSyntaxUID)
	gets, err2 = dicom.ContentDigest(io.NewSectionReader(o.data, o.pixelsAt, 1<<61), o.syntax)
	return has == gets && cmp.Or(err1, err2) == nil
}

// timesOfChanges returns the times that this ring can have written into the notes of an instance.
func (r *run) timesOfChanges(ctx context.Context, held holding) ([]time.Time, error) {
	in := held.instance
	shown, err := r.cfg.Catalog.Shown(ctx, in.Version)
	if err != nil {
		return nil, err
	}
	times := []time.Time{in.ReceivedAt}
	for _, patient := range slices.Compact([]catalog.PatientKey{in.PatientKey, shown.Whose.Patient}) {
		made, err := catalog.CorrectionsNaming(ctx, r.cfg.Catalog.Reader, patient, in.StudyInstanceUID, shown.StudyInstanceUID)
		if err != nil {
			return nil, err
		}
		for _, c := range made {
			times = append(times, c.At)
		}
	}
	return times, nil
}

// digestWithout returns the dicom.ContentDigest of a header without some attributes, its notes, and
// the long values that it does not hold.
func digestWithout(header *dicom.Dataset, tags []dicom.Tag) (digest [sha256.Size]byte, _ error) {
	header = header.Clone()
	header.ToUTF8()
	var prune func(*dicom.Dataset)
	prune = func(d *dicom.Dataset) {
		d.Elements = slices.DeleteFunc(d.Elements, func(el dicom.Element) bool {
			return el.Bulk != nil || el.Tag == dicom.SpecificCharacterSet ||
				d == header && (el.Tag == dicom.OriginalAttributesSequence || slices.Contains(tags, el.Tag))
		})
		for _, el := range d.Elements {
			for _, item := range el.Items {
				prune(item)
			}
		}
	}
	prune(header)
	encoded, err := header.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		return digest, err
	}
	return dicom.ContentDigest(bytes.NewReader(encoded), dicom.ExplicitVRLittleEndian)
}
