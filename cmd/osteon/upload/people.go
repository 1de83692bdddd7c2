package upload

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"unicode"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/importer"
)

// requireOnePerson previews the DICOM files, and returns term.ErrUsage if they name several people.
func requireOnePerson(ctx context.Context, cfg Config, from sources) error {
	cfg.DryRun = true
	preview := &uploader{Config: cfg, summary: newSummary(true), onlyDICOM: true}
	if err := preview.all(ctx, from); err != nil {
		return err
	}
	preview.summary.sort()
	var known importer.Subject // the first value of each attribute
	for _, study := range preview.summary.Studies {
		if areTwoPeople(known, study.Subject) {
			return fmt.Errorf("%w: the files name more than one person (%s; %s), so nothing was stored; "+
				"import each person's files separately, or add --same-person if they are one",
				term.ErrUsage, term.Escape(person(known)), term.Escape(person(study.Subject)))
		}
		known.Patient = cmp.Or(known.Patient, study.Patient)
		known.PatientName = cmp.Or(known.PatientName, study.PatientName)
		known.BirthDate = cmp.Or(known.BirthDate, study.BirthDate)
	}
	return nil
}

// areTwoPeople allows one person to have an ID from each hospital, or two names under one ID.
func areTwoPeople(a, b importer.Subject) bool {
	differ := func(x, y string) bool { return x != "" && y != "" && x != y }
	haveOneID := a.Patient != "" && a.Patient == b.Patient
	return differ(a.BirthDate, b.BirthDate) || !haveOneID && differ(letters(a.PatientName), letters(b.PatientName))
}

// letters returns a name without its case and its punctuation.
func letters(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}
