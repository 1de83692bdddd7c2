package export

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/url"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// namePartBytesMax keeps a name of four parts well below the 255 bytes that file systems allow.
const namePartBytesMax = 40

// Name returns a file name for an export, without an extension; see NameOf.
func (s *Service) Name(ctx context.Context, by catalog.Principal, r Request) (string, error) {
	if r.Profile != "" {
		p, err := s.Pseudonym(ctx, by, r.Study, r.Profile)
		return pseudonymousName(p.PatientID, p.StudyUID), err
	}
	study := query.Selection{StudyInstanceUIDs: []string{r.Study}}
	return NameOf(verdict.Aside(s.cfg.Query.LeanHeaders(access.Undisclosed(ctx), by, study)))
}

// NameOf names a study by the first header of its own patient, as in
// Müller-Anna_2024-01-31_CT-Thorax_A1234. A de-identified study is named by its pseudonyms alone.
// A name holds only letters, digits, hyphens and underscores.
func NameOf(headers iter.Seq2[*retrieve.Described, error]) (string, error) {
	for found, err := range headers {
		if err != nil {
			return "", err
		}
		if !found.Instance.Whose().Stray {
			return nameOf(found.Header), nil
		}
	}
	return "study", nil
}

func nameOf(d *dicom.Dataset) string {
	part := func(tag dicom.Tag) string { return namePart(d.String(tag)) }
	if part(dicom.PatientIdentityRemoved) == "YES" {
		return pseudonymousName(d.String(dicom.PatientID), d.String(dicom.StudyInstanceUID))
	}
	name := cmp.Or(part(dicom.PatientName), part(dicom.PatientID), "unnamed")
	if day, err := time.Parse("20060102", d.String(dicom.StudyDate)); err == nil {
		name += "_" + day.Format(time.DateOnly)
	}
	// This part is never empty, so no name is one that Windows reserves, such as CON.
	name += "_" + cmp.Or(part(dicom.StudyDescription), part(dicom.Modality), "study")
	return strings.TrimSuffix(name+"_"+part(dicom.AccessionNumber), "_")
}

// pseudonymousName tells a patient's studies apart by the end of their new UIDs.
func pseudonymousName(patient, study string) string {
	return "deidentified_" + namePart(patient) + "_" + namePart(study[max(0, len(study)-6):])
}

func namePart(text string) string {
	part := strings.Join(strings.FieldsFunc(text, func(r rune) bool {
		return !unicode.In(r, unicode.Letter, unicode.Digit, unicode.Mark)
	}), "-")
	return strings.TrimSuffix(strings.ToValidUTF8(part[:min(len(part), namePartBytesMax)], ""), "-")
}

// Attachment returns the Content-Disposition for a name from this package. It adds an ASCII form for
// clients that read no other (RFC 6266 §4.3).
func Attachment(name string) string {
	plain := strings.Map(func(r rune) rune {
		switch {
		case unicode.IsMark(r):
			return -1
		case r > unicode.MaxASCII:
			return '_'
		}
		return r
	}, norm.NFD.String(name))
	if plain == name {
		return fmt.Sprintf("attachment; filename=%q", name)
	}
	return fmt.Sprintf("attachment; filename=%q; filename*=UTF-8''%s", plain, url.PathEscape(name))
}
