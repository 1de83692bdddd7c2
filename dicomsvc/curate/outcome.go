package curate

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An Outcome names the person whom an answer gives the images in question.
type Outcome struct {
	Answer Answer `json:"answer"`
	// Text is a sentence such as "P1003 is Carla Rossi".
	Text      string `json:"text"`
	ID        string `json:"id"`
	Issuer    string `json:"issuer"`
	Name      string `json:"name"`
	BirthDate string `json:"birth_date"`
	Sex       string `json:"sex"`
}

// Outcomes returns the answers that fit a question about whose images are. It reads each person from
// the correction that the answer would make, so the text and the effect cannot differ.
// Errors: ErrDenied, ErrNotFound.
func Outcomes(ctx context.Context, s *Service, p catalog.Principal, item catalog.QCItem) (list []Outcome, _ error) {
	if err := s.authorizeQuestion(ctx, p, item); err != nil || !item.Kind.OfStudy() && item.Kind != catalog.QCPatient {
		return nil, err
	}
	for _, answer := range []Answer{AnswerKeep, AnswerServe, AnswerBoth} {
		d, err := Resend{service: s, who: p}.decide(ctx, item, answer, "")
		if errors.Is(err, status.ErrConflict) {
			continue
		} else if err != nil {
			return nil, err
		}
		who, err1 := correctedPerson(ctx, s.catalog.Reader, d.To, d.PatientAttributes)
		claim, err2 := s.catalog.Claim(ctx, d.Study)
		who, err3 := comparison{s, s.cfg.Finder.Reach(p, access.Curate)}.withinLimits(ctx, claim, who)
		if err := cmp.Or(err1, decisionError(err2), err3); err != nil {
			return nil, err
		}
		text := cmp.Or(who.ID, "The patient") + " is " + spokenName(who.Name)
		list = append(list, Outcome{answer, text, who.ID, who.Issuer, who.Name, who.BirthDate, who.Sex})
	}
	return list, nil
}

// correctedPerson applies the corrections of a patient to the attributes that a move gives a study.
func correctedPerson(ctx context.Context, c *catalog.Reader, key catalog.PatientKey, attributes []byte) (person, error) {
	sets := [][]byte{attributes}
	corrections, err := c.PatientCorrections(ctx, key)
	for _, r := range corrections {
		if r.Kind == catalog.CorrectPatient && r.Patient == key && !r.Undone() {
			sets = append(sets, r.PatientAttributes)
		}
	}
	all := &dicom.Dataset{}
	for _, encoded := range sets {
		set, err := dicom.Decode(encoded, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			return person{}, err
		}
		for _, el := range set.Elements {
			all.Set(el)
		}
	}
	all.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
	return person{key, catalog.TraitsIn(all)}, err
}

// spokenName turns Rossi^Carla into Carla Rossi.
func spokenName(name string) string {
	group, _, _ := strings.Cut(strings.TrimLeft(name, "= "), "=")
	parts := strings.Split(group+"^^^^", "^")
	return cmp.Or(strings.Join(strings.Fields(strings.Join([]string{parts[1], parts[2], parts[0], parts[4]}, " ")), " "), "a person without a name")
}
