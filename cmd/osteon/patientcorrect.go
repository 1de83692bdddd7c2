package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/curate"
	"osteon/node/admin"
)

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
func (g *Globals) correct(ctx context.Context, req admin.CorrectionRequest, flags correctionFlags) error {
	req.Why = flags.Why
	client, err := g.admin()
	if err != nil {
		return err
	}
	if flags.DryRun {
		return g.previewCorrection(ctx, client, req)
	}
	c, err := client.Correct(ctx, req)
	if err != nil {
		return err
	}
	return g.print(c, func(w io.Writer) {
		printCorrection(w, c)
		if c.Touched != nil { // an older node does not say
			printTouched(w, *c.Touched)
			fmt.Fprintf(w, "Changed %s.\n", studiesText(c.Touched.Studies))
		}
		fmt.Fprintf(w, "To undo this: osteon qc undo %d --reason TEXT\n", c.Number)
	})
}

func (g *Globals) previewCorrection(ctx context.Context, client *admin.Client, req admin.CorrectionRequest) error {
	p, err := client.PreviewCorrection(ctx, req)
	if err != nil {
		return err
	}
	result := struct {
		admin.CorrectionPreview
		DryRun bool `json:"dry_run"`
	}{p, true}
	return g.print(result, func(w io.Writer) {
		fmt.Fprintln(w, correctionText(admin.Correction{Kind: p.Kind, Patient: p.Patient, Study: p.Study, Series: p.Series, To: p.To, ToUID: p.ToStudy}))
		printValues(w, p.Values)
		printTouched(w, p.Touched)
		fmt.Fprintf(w, "This would change %s.\n%s\n", studiesText(p.Touched.Studies), dryRunNote)
	})
}

// printTouched prints the patients of a correction as they were before it, and its consequences.
func printTouched(w io.Writer, e curate.CorrectionEffect) {
	t := newTable(w, "BEFORE", "PATIENT ID", "NAME", "BIRTH DATE", "SEX", "STUDIES")
	row := func(role string, p curate.PatientSummary) {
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
	t.flush()
	printConsequences(w, e.Consequences)
}

func printConsequences(w io.Writer, c *curate.Consequences) {
	if c == nil { // an older node does not say
		return
	}
	list := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintln(w, title)
		}
		for _, line := range lines {
			fmt.Fprintln(w, " ", term.Escape(line))
		}
	}
	list("These stop if their study becomes another person's:", c.Grants)
	list("Already received by:", c.Recipients)
	for _, text := range c.Warnings {
		fmt.Fprintln(w, "Warning:", term.Escape(text))
	}
}

func studiesText(n int) string {
	if n == 1 {
		return "1 study"
	}
	return fmt.Sprintf("%d studies", n)
}

type undoCmd struct {
	Number uint64 `arg:"" help:"Number of the correction, as shown by osteon qc history."`
	Why    string `help:"Reason for the change. It is recorded in the history." required:""`
}

func (c undoCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	return g.undo(ctx, client, c.Number, c.Why)
}

func (g *Globals) undo(ctx context.Context, client *admin.Client, number uint64, why string) error {
	c, err := client.UndoCorrection(ctx, number, why)
	if err != nil {
		return err
	}
	return g.print(c, func(w io.Writer) { printCorrection(w, c) })
}

// correctionText says in one line which correction is made to which object.
func correctionText(c admin.Correction) string {
	text := c.Kind + ":"
	for _, part := range []struct{ name, text string }{
		{"patient", c.Patient}, {"study", c.Study}, {"series", c.Series}, {"question", c.Question}, {"to", c.To}, {"to", c.ToUID},
	} {
		if part.text != "" {
			text += " " + part.name + " " + term.Escape(part.text)
		}
	}
	return text
}

func printCorrection(w io.Writer, c admin.Correction) {
	fmt.Fprintf(w, "%d  %s\n   %s, %s: %s\n", c.Number, correctionText(c), c.At.Local().Format(time.DateTime), term.Escape(c.By), term.Escape(c.Why))
	printValues(w, c.Values)
	if c.UndoneAt != nil {
		fmt.Fprintf(w, "   undone %s, %s: %s\n", c.UndoneAt.Local().Format(time.DateTime), term.Escape(c.UndoneBy), term.Escape(c.UndoneWhy))
	}
}

func printValues(w io.Writer, values map[string]string) {
	for _, keyword := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(w, "   %s = %s\n", keyword, term.Escape(values[keyword]))
	}
}
