package importer

import (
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
	if len(notes) == 0 || held.instance == nil || dicom.SyntaxOf(o.syntax).Deflated || dicom.SyntaxOf(held.instance.TransferSyntaxUID).Deflated {
		return false
	}
	in := retrieve.NewInstance(held.versions[0])
	stored, err1 := r.cfg.Source.StoredHeader(ctx, in)
	own, err2 := r.changesTo(ctx, held.instance)
	if cmp.Or(err1, err2) != nil {
		return false
	}
	notes = notes[min(len(notes), len(dicom.ItemsOf(stored, dicom.OriginalAttributesSequence))):]
	changed, isOwn := own.explain(o.header, notes)
	if !isOwn {
		return false // somebody else has changed the file, and a curator must see that
	}
	object, err := r.cfg.Source.Open(retrieve.Uncached(ctx), in)
	if err != nil {
		return false
	}
	defer object.Close()
	pixelsAt := held.instance.PixelOffset
	has, err1 := digestWithout(changed, stored, held.instance.TransferSyntaxUID, object.Section, object.Section(pixelsAt, held.instance.Size-pixelsAt))
	section := func(off, n int64) io.Reader { return io.NewSectionReader(o.data, off, n) }
	gets, err2 := digestWithout(changed, o.header, o.syntax, section, section(o.pixelsAt, 1<<61))
	return has == gets && cmp.Or(err1, err2) == nil
}

// ownChanges are the times and the values that this ring can have written into an instance.
type ownChanges struct {
	times  []time.Time
	values []*dicom.Dataset
}

func (r *run) changesTo(ctx context.Context, in *catalog.Instance) (own ownChanges, _ error) {
	shown, err := r.cfg.Catalog.Shown(ctx, in.Version)
	if err != nil {
		return own, err
	}
	own.times = []time.Time{in.ReceivedAt}
	for _, patient := range slices.Compact([]catalog.PatientKey{in.PatientKey, shown.Whose.Patient}) {
		made, err := catalog.CorrectionsNaming(ctx, r.cfg.Catalog.Reader, patient, in.StudyInstanceUID, shown.StudyInstanceUID)
		if err != nil {
			return own, err
		}
		for _, c := range made {
			patient, err1 := dicom.Decode(c.PatientAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
			others, err2 := dicom.Decode(c.Attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
			if err := cmp.Or(err1, err2); err != nil {
				return own, err
			}
			own.times, own.values = append(own.times, c.At), append(own.values, patient, others)
		}
	}
	return own, nil
}

// explain returns the attributes that some notes of a header name. It reports whether this ring
// wrote those notes, and the values that the attributes have now.
func (own ownChanges) explain(header *dicom.Dataset, notes []*dicom.Dataset) (changed []dicom.Tag, isOwn bool) {
	for _, note := range notes {
		if !slices.ContainsFunc(own.times, func(at time.Time) bool { return transform.IsNoteOf(note, at) }) {
			return nil, false
		}
		for _, modified := range dicom.ItemsOf(note, dicom.ModifiedAttributesSequence) {
			for _, el := range modified.Elements {
				changed = append(changed, el.Tag)
			}
		}
	}
	isEdited := func(tag dicom.Tag) bool { // the ring derives the IDs that no correction sets
		return header.String(tag) != "" && slices.ContainsFunc(own.values, func(set *dicom.Dataset) bool { return set.Has(tag) }) &&
			!slices.ContainsFunc(own.values, func(set *dicom.Dataset) bool { return slices.Equal(set.Strings(tag), header.Strings(tag)) })
	}
	return changed, len(notes) > 0 && !slices.ContainsFunc(changed, isEdited)
}

// digestWithout returns the dicom.ContentDigest of an object without its notes and some other attributes.
func digestWithout(tags []dicom.Tag, header *dicom.Dataset, syntax string, sections dicom.Sections, pixels io.Reader) (digest [sha256.Size]byte, _ error) {
	header = header.Clone()
	header.ToUTF8()
	header.Elements = slices.DeleteFunc(header.Elements, func(el dicom.Element) bool {
		isPixels := el.Tag >= dicom.FloatPixelData // a stored header refers to them
		return isPixels || el.Tag == dicom.SpecificCharacterSet || el.Tag == dicom.OriginalAttributesSequence || slices.Contains(tags, el.Tag)
	})
	encoded, err := transform.EncodeHeader(header, sections, syntax, syntax)
	if err != nil {
		return digest, err
	}
	front, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, err := encoded.WriteTo(w)
		w.CloseWithError(err)
	}()
	defer func() { front.Close(); <-done }()
	return dicom.ContentDigest(io.MultiReader(front, pixels), syntax)
}
