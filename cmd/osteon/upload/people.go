package upload

import (
	"context"
	"fmt"
	"slices"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/importer"
)

// requireOnePerson previews the DICOM files, and returns term.ErrUsage if one of them describes another
// person than the target. The node would refuse that file too, but only after it has stored others.
func requireOnePerson(ctx context.Context, cfg Config, from sources, target importer.Subject) error {
	cfg.DryRun = true
	preview := &uploader{Config: cfg, summary: newSummary(true), onlyDICOM: true}
	if err := preview.all(ctx, from); err != nil {
		return err
	}
	preview.summary.sort()
	var people []importer.Subject
	for _, study := range preview.summary.Studies {
		p := importer.Subject{Patient: study.Patient, PatientName: study.PatientName, BirthDate: study.BirthDate, Sex: study.Sex}
		if !slices.Contains(people, p) && len(people) < peopleMax {
			people = append(people, p)
		}
	}
	list, err := cfg.Client.CompareImport(ctx, cfg.To, people)
	if i := slices.IndexFunc(list, func(l importer.Likeness) bool { return l.NeedsConsent }); i >= 0 {
		return fmt.Errorf("%w: the files may be another person's (%s) than the chosen patient's (%s), so nothing was stored. %s "+
			"Import each person's files under their own patient, or add --same-person if they are one",
			term.ErrUsage, term.Escape(person(people[i])), term.Escape(person(target)), term.Escape(list[i].Why))
	}
	return err
}

// peopleMax bounds the descriptions that are compared beforehand.
const peopleMax = 1000
