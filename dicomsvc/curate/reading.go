package curate

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"unicode"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// A reading reads the headers of one study as the ring read them on arrival. A header that names no
// character set had that of its sender, who may have been removed since.
type reading struct {
	*Service
	study    string
	charsets map[string]string // by sender
}

func readingOf(s *Service, study string) *reading { return &reading{s, study, map[string]string{}} }

// header returns the header of a version as it was received.
func (r *reading) header(ctx context.Context, l catalog.Located) (*dicom.Dataset, error) {
	header, err := r.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(l))
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return header, r.nameCharset(ctx, header, l.Instance.CallingAE)
}

// nameCharset gives a header that needs a character set the one in which its sender's objects have the
// text that the catalog has.
func (r *reading) nameCharset(ctx context.Context, header *dicom.Dataset, sender string) error {
	if sender == "" || header.Charset() != "" || len(foreignText(header, "")) == 0 {
		return nil
	}
	if _, isKnown := r.charsets[sender]; !isKnown {
		text, versions, err := catalog.ReceivedFrom(ctx, r.catalog.Reader, r.study, sender)
		best, fits := fittingCharset(header, text)
		for ; len(versions) > 0 && !fits && err == nil; versions = versions[1:] {
			// An unreadable version may be hidden, and must not hold up the study.
			if other, unread := r.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(versions[0])); unread == nil && other.Charset() == "" {
				best, fits = fittingCharset(other, text)
			}
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
		r.charsets[sender] = best
	}
	dicom.NameCharset(header, r.charsets[sender])
	return nil
}

// fittingCharset returns the character set in which text has most of a header's values. The reading
// without one wins a tie.
func fittingCharset(header *dicom.Dataset, text []byte) (best string, fits bool) {
	found := func(charset string) int {
		return len(slices.DeleteFunc(foreignText(header, charset), func(value []byte) bool { return !bytes.Contains(text, value) }))
	}
	most := found("")
	for charset := range dicom.CharacterSets {
		if n := found(charset); n > most {
			best, most = charset, n
		}
	}
	return best, most > 0
}

// foreignText returns those values of a header's patient, study and series that are not ASCII, in UTF-8.
func foreignText(header *dicom.Dataset, charset string) (values [][]byte) {
	if charset != "" {
		header = header.Clone()
		dicom.NameCharset(header, charset)
	}
	facts, err := dicom.ExtractFacts(header)
	if err != nil {
		return nil
	}
	for _, el := range slices.Concat(facts.Patient.Elements, facts.Study.Elements, facts.Series.Elements) {
		if el.VR.IsText() && bytes.ContainsFunc(el.Value, func(c rune) bool { return c > unicode.MaxASCII }) {
			values = append(values, el.Value)
		}
	}
	return values
}

// values returns what the header of a version says about its patient, its study and its series.
func (r *reading) values(ctx context.Context, l catalog.Located) (c catalog.CompleteStudy, _ error) {
	header, err := r.header(ctx, l)
	if err != nil {
		return c, err
	}
	facts, err := dicom.ExtractFacts(header)
	if err != nil {
		return c, err
	}
	stored := l.Instance
	c = catalog.CompleteStudy{
		Version: stored.Version, PatientKey: stored.PatientKey,
		SOPInstanceUID: stored.SOPInstanceUID, StudyInstanceUID: stored.StudyInstanceUID, SeriesInstanceUID: stored.SeriesInstanceUID,
	}
	for to, from := range map[*[]byte]*dicom.Dataset{&c.PatientAttributes: facts.Patient, &c.StudyAttributes: facts.Study, &c.SeriesAttributes: facts.Series} {
		if *to, err = from.Encode(nil, dicom.ExplicitVRLittleEndian); err != nil {
			return c, err
		}
	}
	return c, ctx.Err()
}
