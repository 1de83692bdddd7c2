package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/node/admin"
	"osteon/node/config"
)

type patientCmd struct {
	List         patientListCmd    `cmd:"" help:"List patients, or find them by name or ID."`
	Show         patientShowCmd    `cmd:"" help:"Show a patient's studies, corrections and links."`
	Merge        patientMergeCmd   `cmd:"" help:"Merge a patient into another, including studies that arrive later. The originals are kept."`
	Unmerge      patientUnmergeCmd `cmd:"" help:"Undo the merge of a patient."`
	Link         patientLinkCmd    `cmd:"" help:"Link two identities of one person, such as the IDs of two hospitals. Both stay as they are."`
	Unlink       patientUnlinkCmd  `cmd:"" help:"Separate two linked identities."`
	Placeholders placeholdersCmd   `cmd:"" help:"Show or set the names and birth dates that your hospitals give to unidentified patients."`
	Correct      patientCorrectCmd `cmd:"" help:"Correct attributes of a patient. The originals are kept."`
	Erase        patientEraseCmd   `cmd:"" help:"Request the erasure of all studies of a patient. Two approvers must approve."`
	Warm         patientWarmCmd    `cmd:"" help:"Cache a patient's studies at a site, so that the site can read them without the others."`
}

type patientListCmd struct{ patientFilterFlags }

func (c patientListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.FindPatients(ctx, c.filter())
	if err != nil {
		return err
	}
	if list.Similar {
		defer g.note(similarNote)
	}
	if list.More {
		defer g.noteCut(c.Limit)
	}
	return g.print(list.Patients, func(w io.Writer) {
		if len(list.Patients) == 0 {
			fmt.Fprintln(w, "No patient matches.")
			return
		}
		t := newTable(w, "PATIENT ID", "ISSUER", "NAME", "BIRTH DATE", "SEX", "STUDIES")
		defer t.flush()
		for _, p := range list.Patients {
			t.row(p.ID, p.Issuer, p.Name, p.BirthDate, p.Sex, p.Studies)
		}
	})
}

type patientShowCmd struct {
	Patient string `arg:"" help:"Patient ID, or ID^^^ISSUER."`
}

func (c patientShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	p, err := client.Patient(ctx, c.Patient)
	if err != nil {
		return err
	}
	return g.print(p, func(w io.Writer) {
		fmt.Fprintln(w, "patient", term.Escape(p.Patient))
		printValues(w, p.Values)
		for _, study := range p.Studies {
			fmt.Fprintln(w, "study  ", term.Escape(study))
		}
		for _, c := range p.Corrections {
			printCorrection(w, c)
		}
		if len(p.Links) > 0 {
			fmt.Fprintln(w, "linked with")
			printIdentities(w, p.Links)
		}
	})
}

type patientMergeCmd struct {
	Patient string            `arg:"" help:"Patient to merge away, as ID or ID^^^ISSUER."`
	Into    string            `arg:"" help:"Patient who receives the studies, as ID or ID^^^ISSUER." kind:"patient"`
	New     bool              `help:"The receiving ID is not in the archive yet. Use this to give a patient a new ID."`
	Set     map[string]string `help:"With --new: an attribute to change as well, such as PatientName=DOE^JANE. Repeat for more." placeholder:"KEYWORD=VALUE" mapsep:"none"`
	correctionFlags
}

func (c patientMergeCmd) Run(ctx context.Context, g *Globals) error {
	return g.correct(ctx, admin.CorrectionRequest{Kind: "patient merge", Patient: c.Patient, To: c.Into, New: c.New, Values: c.Set}, c.correctionFlags)
}

type patientUnmergeCmd struct {
	Patient string `arg:"" help:"Patient that was merged, as ID or ID^^^ISSUER."`
	Why     string `help:"Reason for the change. It is recorded in the history." required:""`
}

func (c patientUnmergeCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	id, _, _ := strings.Cut(c.Patient, "^^^")
	if plain, _, ok := parse.Identifier(c.Patient); ok && plain != id {
		id = "" // the text has two readings, so all corrections are needed
	}
	list, err := client.CorrectionsOfID(ctx, id)
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(m admin.Correction) bool { return m.Kind != "patient merge" || m.UndoneAt != nil })
	if id, issuers, ok := parse.Identifier(c.Patient); ok {
		for _, issuer := range issuers {
			if !slices.ContainsFunc(list, func(m admin.Correction) bool { return m.Patient == c.Patient }) {
				c.Patient = patientID(id, issuer)
			}
		}
	}
	for _, m := range slices.Backward(list) {
		if m.Patient == strings.TrimSuffix(c.Patient, "^^^") {
			if slices.ContainsFunc(list, func(m admin.Correction) bool { return strings.HasPrefix(m.Patient, c.Patient+"^^^") }) {
				return fmt.Errorf("%w: several merged patients have that ID; write it as ID^^^ISSUER, or as ID^^^ for the patient without an issuer", config.ErrUsage)
			}
			return g.undo(ctx, client, m.Number, c.Why)
		}
	}
	return fmt.Errorf("%w: the patient was not merged", config.ErrNotFound)
}

type patientCorrectCmd struct {
	Patient string            `arg:"" help:"Patient ID, or ID^^^ISSUER."`
	Set     map[string]string `help:"Attribute and its new value, such as PatientBirthDate=19700131. Repeat for more." required:"" placeholder:"KEYWORD=VALUE" mapsep:"none"`
	correctionFlags
}

func (c patientCorrectCmd) Run(ctx context.Context, g *Globals) error {
	return g.correct(ctx, admin.CorrectionRequest{Kind: "patient correct", Patient: c.Patient, Values: c.Set}, c.correctionFlags)
}
