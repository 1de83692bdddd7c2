package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc"
	"osteon/node"
)

type patientCmd struct {
	List    patientListCmd    `cmd:"" help:"List patients, or find them by name or ID."`
	Show    patientShowCmd    `cmd:"" help:"Show a patient's studies and corrections."`
	Merge   patientMergeCmd   `cmd:"" help:"Merge a patient into another, including studies that arrive later. The originals are kept."`
	Unmerge patientUnmergeCmd `cmd:"" help:"Undo the merge of a patient."`
	Correct patientCorrectCmd `cmd:"" help:"Correct attributes of a patient. The originals are kept."`
	Erase   patientEraseCmd   `cmd:"" help:"Request the erasure of all studies of a patient. Two approvers must approve."`
	Warm    patientWarmCmd    `cmd:"" help:"Cache a patient's studies at a site, so that the site can read them without the others."`
}

// dryRunFlag is the flag of commands that can check a change without making it.
type dryRunFlag struct {
	DryRun bool `help:"Check the change and show which patients or studies it affects, but change nothing."`
}

const dryRunNote = "Dry run: nothing was changed. Run the command without --dry-run to make the change."

// correctionFlags are the flags that all corrections share.
type correctionFlags struct {
	Why string `help:"Reason for the change. It is recorded in the history." required:""`
	dryRunFlag
}

// correct makes a correction, or only checks it, and prints the patients whom it affects.
func (g *Globals) correct(ctx context.Context, req node.CorrectionRequest, flags correctionFlags) error {
	req.Why = flags.Why
	admin, err := g.admin()
	if err != nil {
		return err
	}
	if flags.DryRun {
		return g.previewCorrection(ctx, admin, req)
	}
	c, err := admin.Correct(ctx, req)
	if err != nil {
		return err
	}
	return g.print(c, func(w io.Writer) {
		printCorrection(w, c)
		if c.Touched != nil { // an older node does not say
			printTouched(w, *c.Touched)
			fmt.Fprintf(w, "Changed %s.\n", studiesText(c.Touched.Studies))
		}
		fmt.Fprintf(w, "To undo this: osteon study undo %d --why REASON\n", c.Number)
	})
}

func (g *Globals) previewCorrection(ctx context.Context, admin *node.Admin, req node.CorrectionRequest) error {
	p, err := admin.PreviewCorrection(ctx, req)
	if err != nil {
		return err
	}
	result := struct {
		node.CorrectionPreview
		DryRun bool `json:"dry_run"`
	}{p, true}
	return g.print(result, func(w io.Writer) {
		fmt.Fprintln(w, correctionText(node.Correction{Kind: p.Kind, Patient: p.Patient, Study: p.Study, Series: p.Series, To: p.To, ToUID: p.ToStudy}))
		printValues(w, p.Values)
		printTouched(w, p.Touched)
		fmt.Fprintf(w, "This would change %s.\n%s\n", studiesText(p.Touched.Studies), dryRunNote)
	})
}

// printTouched prints the patients of a correction as they were before it.
func printTouched(w io.Writer, e dicomsvc.CorrectionEffect) {
	t := newTable(w, "BEFORE", "PATIENT ID", "NAME", "BIRTH DATE", "SEX", "STUDIES")
	defer t.flush()
	row := func(role string, p dicomsvc.PatientSummary) {
		t.row(role, patientID(p.ID, p.Issuer), p.Name, p.BirthDate, p.Sex, p.Studies)
	}
	switch {
	case e.To == nil:
		row("patient", e.Patient)
	case e.To.Studies == 0:
		row("from", e.Patient)
		row("to (new)", *e.To)
	default:
		row("from", e.Patient)
		row("to", *e.To)
	}
}

func studiesText(n int) string {
	if n == 1 {
		return "1 study"
	}
	return fmt.Sprintf("%d studies", n)
}

type patientListCmd struct{ patientFilterFlags }

func (c patientListCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.FindPatients(ctx, c.filter())
	if err != nil {
		return err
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

func (c patientShowCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	p, err := admin.Patient(ctx, c.Patient)
	if err != nil {
		return err
	}
	return g.print(p, func(w io.Writer) {
		fmt.Fprintln(w, "patient", escapeText(p.Patient))
		printValues(w, p.Values)
		for _, study := range p.Studies {
			fmt.Fprintln(w, "study  ", escapeText(study))
		}
		for _, c := range p.Corrections {
			printCorrection(w, c)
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
	return g.correct(ctx, node.CorrectionRequest{Kind: "patient merge", Patient: c.Patient, To: c.Into, New: c.New, Values: c.Set}, c.correctionFlags)
}

type patientUnmergeCmd struct {
	Patient string `arg:"" help:"Patient that was merged, as ID or ID^^^ISSUER."`
	Why     string `help:"Reason for the change. It is recorded in the history." required:""`
}

func (c patientUnmergeCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.Corrections(ctx)
	if err != nil {
		return err
	}
	for _, m := range slices.Backward(list) {
		if m.Kind == "patient merge" && m.Patient == c.Patient && m.UndoneAt == nil {
			return g.undo(ctx, admin, m.Number, c.Why)
		}
	}
	return fmt.Errorf("%w: the patient was not merged", node.ErrNotFound)
}

type patientCorrectCmd struct {
	Patient string            `arg:"" help:"Patient ID, or ID^^^ISSUER."`
	Set     map[string]string `help:"Attribute and its new value, such as PatientBirthDate=19700131. Repeat for more." required:"" placeholder:"KEYWORD=VALUE" mapsep:"none"`
	correctionFlags
}

func (c patientCorrectCmd) Run(ctx context.Context, g *Globals) error {
	return g.correct(ctx, node.CorrectionRequest{Kind: "patient correct", Patient: c.Patient, Values: c.Set}, c.correctionFlags)
}

type studyMoveCmd struct {
	UID     string            `arg:"" help:"Study Instance UID."`
	Patient string            `help:"Move the study to this patient, given as ID or ID^^^ISSUER." placeholder:"ID"`
	Into    string            `help:"Move into the study with this UID, including instances that arrive later. The word new creates a study with a new UID." placeholder:"UID" kind:"uid"`
	Series  string            `help:"With --into: move only this series." placeholder:"UID"`
	New     bool              `help:"The receiving patient or study is not in the archive yet."`
	Set     map[string]string `help:"With --new: an attribute of the new patient, such as PatientName=DOE^JANE. Repeat for more." placeholder:"KEYWORD=VALUE" mapsep:"none"`
	correctionFlags
}

func (c studyMoveCmd) Run(ctx context.Context, g *Globals) error {
	req := node.CorrectionRequest{
		Kind: "study move", Study: c.UID, To: c.Patient, Series: c.Series, ToStudy: c.Into, New: c.New, Values: c.Set,
	}
	switch {
	case c.Into == "" && (c.Patient == "" || c.Series != ""):
		return fmt.Errorf("%w: name the patient to move the study to with --patient, or the study with --into", errUsage)
	case strings.EqualFold(c.Into, "new"):
		req.Kind, req.ToStudy, req.New = "series move", "", true
	case c.Into != "":
		req.Kind = "series move"
	}
	return g.correct(ctx, req, c.correctionFlags)
}

type studyCorrectCmd struct {
	UID    string            `arg:"" help:"Study Instance UID."`
	Series string            `help:"Correct this series instead of the study." placeholder:"UID"`
	Set    map[string]string `help:"Attribute and its new value, such as AccessionNumber=A17. Repeat for more." required:"" placeholder:"KEYWORD=VALUE" mapsep:"none"`
	correctionFlags
}

func (c studyCorrectCmd) Run(ctx context.Context, g *Globals) error {
	req := node.CorrectionRequest{Kind: "study correct", Study: c.UID, Series: c.Series, Values: c.Set}
	if c.Series != "" {
		req.Kind = "series correct"
	}
	return g.correct(ctx, req, c.correctionFlags)
}

type undoCmd struct {
	Number uint64 `arg:"" help:"Number of the correction, as shown by osteon qc history."`
	Why    string `help:"Reason for the change. It is recorded in the history." required:""`
}

func (c undoCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	return g.undo(ctx, admin, c.Number, c.Why)
}

func (g *Globals) undo(ctx context.Context, admin *node.Admin, number uint64, why string) error {
	c, err := admin.UndoCorrection(ctx, number, why)
	if err != nil {
		return err
	}
	return g.print(c, func(w io.Writer) { printCorrection(w, c) })
}

// correctionText says in one line which correction is made to which object.
func correctionText(c node.Correction) string {
	text := c.Kind + ":"
	for _, part := range []struct{ name, text string }{
		{"patient", c.Patient}, {"study", c.Study}, {"series", c.Series}, {"question", c.Question}, {"to", c.To}, {"to", c.ToUID},
	} {
		if part.text != "" {
			text += " " + part.name + " " + escapeText(part.text)
		}
	}
	return text
}

func printCorrection(w io.Writer, c node.Correction) {
	fmt.Fprintf(w, "%d  %s\n   %s, %s: %s\n", c.Number, correctionText(c), c.At.Local().Format(time.DateTime), escapeText(c.By), escapeText(c.Why))
	printValues(w, c.Values)
	if c.UndoneAt != nil {
		fmt.Fprintf(w, "   undone %s, %s: %s\n", c.UndoneAt.Local().Format(time.DateTime), escapeText(c.UndoneBy), escapeText(c.UndoneWhy))
	}
}

func printValues(w io.Writer, values map[string]string) {
	for _, keyword := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(w, "   %s = %s\n", keyword, escapeText(values[keyword]))
	}
}

type qcCmd struct {
	List    qcListCmd    `cmd:"" help:"List the open questions: instances that conflict with stored ones."`
	Show    qcShowCmd    `cmd:"" help:"Show how the two versions in a question differ."`
	Resolve qcResolveCmd `cmd:"" help:"Answer a question: keep the served version, serve the other version, or serve both."`
	Discard qcDiscardCmd `cmd:"" help:"Permanently delete the conflicting version. The served version stays."`
	History qcHistoryCmd `cmd:"" help:"List all answers and corrections, including those that were undone."`
	Undo    undoCmd      `cmd:"" help:"Undo an answer. The question opens again."`
}

type qcListCmd struct{}

func (qcListCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.Questions(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "No questions are open.")
			return
		}
		t := newTable(w, "QUESTION", "SINCE", "STUDY", "INSTANCE")
		defer t.flush()
		for _, q := range list {
			t.row(q.ID, q.At.Local().Format(time.DateTime), q.Study, q.SOPInstanceUID)
		}
	})
}

type qcShowCmd struct {
	ID string `arg:"" help:"ID of the question, as shown by osteon qc list."`
}

// asked says what a kind of question means.
var asked = map[string]string{
	"digest":  "a different object arrived with the UID of a served instance",
	"place":   "an instance with this UID is already served in another series or study",
	"patient": "the object names a different patient than its study",
	"erased":  "the object has the UID of an erased instance; it is stored but not served",
}

func (c qcShowCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	q, err := admin.Question(ctx, c.ID)
	if err != nil {
		return err
	}
	return g.print(q, func(w io.Writer) { printQuestion(w, q) })
}

func printQuestion(w io.Writer, q node.Question) {
	fmt.Fprintf(w, "%s: %s\ninstance  %s\nstudy     %s\nseries    %s\n", q.ID, asked[q.Kind], q.SOPInstanceUID, q.Study, q.Series)
	if q.ServedStudy != "" {
		fmt.Fprintln(w, "served in", q.ServedStudy)
	}
	if len(q.Differences) == 0 {
		fmt.Fprintln(w, "differs   in pixel data, long values or sequences, or only in how it is encoded; the compared attributes are equal")
	} else {
		t := newTable(w, "ATTRIBUTE", "SERVED", "THIS ONE")
		for _, d := range q.Differences {
			t.row(d.Keyword, oneLine(d.Served), oneLine(d.Other))
		}
		t.flush()
	}
	fmt.Fprintf(w, "next      osteon qc resolve %s keep --why TEXT (or serve to use this version, or both to serve both)\n", q.ID)
}

func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }

type qcResolveCmd struct {
	ID     string `arg:"" help:"ID of the question, as shown by osteon qc list."`
	Answer string `arg:"" help:"keep: the served version is right. serve: the other version is right. both: they are two different instances." enum:"keep,serve,both"`
	Why    string `help:"Reason for the change. It is recorded in the history." required:""`
}

func (c qcResolveCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	decided, err := admin.Settle(ctx, c.ID, node.Answer{Answer: dicomsvc.Answer(c.Answer), Why: c.Why})
	if err != nil {
		return err
	}
	return g.print(decided, func(w io.Writer) { printCorrection(w, decided) })
}

type qcDiscardCmd struct {
	ID string `arg:"" help:"ID of the question, as shown by osteon qc list."`
}

func (c qcDiscardCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	q, err := admin.Discard(ctx, c.ID)
	if err != nil {
		return err
	}
	return g.print(q, func(w io.Writer) {
		fmt.Fprintf(w, "%s: discarded; its space is freed when the pack is resealed\n", q.ID)
	})
}

type qcHistoryCmd struct{}

func (qcHistoryCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.Corrections(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		for _, c := range list {
			printCorrection(w, c)
		}
	})
}
