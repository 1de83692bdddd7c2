package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/audit/inquiry"
	"osteon/dicomsvc/curate"
	"osteon/node/admin"
)

// correctionFilter holds the flags that select corrections.
type correctionFilter struct {
	Sender string `kind:"id" help:"Only corrections caused by this HL7 sender's messages." placeholder:"NAME"`
	User   string `kind:"id" help:"Only corrections made by this user or token, as the history names it." placeholder:"NAME"`
	Table  string `kind:"id" help:"Only merges from the ID tables of the migration from this archive." placeholder:"AE"`
	Batch  string `kind:"id" help:"Only the decisions of this bulk answer." placeholder:"NAME"`
	Rule   string `kind:"id" help:"Only the corrections that this device rule has made." placeholder:"NAME"`
	Since  string `kind:"id" help:"Only corrections since a period ago (1h, 7d), a day (2026-03-31) or a time (RFC 3339)." placeholder:"WHEN"`
	Until  string `kind:"id" help:"Only corrections before this time, written as for --since." placeholder:"WHEN"`
}

func (c correctionFilter) selection() (f curate.Selection, err error) {
	f = curate.Selection{Sender: c.Sender, User: c.User, Table: c.Table, Batch: c.Batch, Rule: c.Rule}
	if c.Since != "" {
		if f.Since, err = inquiry.ParseTime(c.Since, time.Now()); err != nil {
			return f, fmt.Errorf("%w: --since: %w", term.ErrUsage, err)
		}
	}
	if c.Until != "" {
		if f.Until, err = inquiry.ParseTime(c.Until, time.Now()); err != nil {
			return f, fmt.Errorf("%w: --until: %w", term.ErrUsage, err)
		}
	}
	return f, nil
}

type qcHistoryCmd struct{ correctionFilter }

func (c qcHistoryCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	f, err := c.selection()
	if err != nil {
		return err
	}
	if g.JSON {
		list, err := client.SearchCorrections(ctx, f)
		if err != nil {
			return err
		}
		return g.print(list, nil)
	}
	found := false
	err = client.EachCorrection(ctx, f, func(c admin.Correction) error {
		found = true
		return g.print(c, func(w io.Writer) { printCorrection(w, c) })
	})
	if err == nil && !found && f != (curate.Selection{}) {
		fmt.Fprintln(g.stdout, "No correction matches. Names must match exactly, including their case.")
	}
	return err
}

type qcUndoCmd struct {
	Number *uint64 `arg:"" optional:"" help:"Number of one correction, as shown by osteon qc history. Omit it to select many with the filters."`
	Why    string  `help:"Reason for the change. It is recorded in the history." required:""`
	correctionFilter
	DryRun  bool   `help:"Show the corrections that the filters select and the code for --confirm, but change nothing."`
	Confirm string `kind:"id" help:"Undo exactly the corrections of the dry run that printed this code." placeholder:"CODE"`
}

func (c qcUndoCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	f, err := c.selection()
	switch isFiltered := f != (curate.Selection{}); {
	case err != nil:
		return err
	case c.Number != nil && (isFiltered || c.DryRun || c.Confirm != ""):
		return fmt.Errorf("%w: a number cannot be combined with filters, --dry-run or --confirm", term.ErrUsage)
	case c.Number != nil:
		return g.undo(ctx, client, *c.Number, c.Why)
	case !isFiltered:
		return fmt.Errorf("%w: give the number of a correction, or select many with --batch, --sender, --user, --table, --since or --until", term.ErrUsage)
	case c.DryRun || c.Confirm == "":
		return c.preview(ctx, g, client, f)
	}
	result, err := client.UndoSelected(ctx, admin.UndoRequest{Selection: f, Confirm: c.Confirm, Why: c.Why})
	if err != nil {
		return err
	}
	err = g.print(result, func(w io.Writer) {
		fmt.Fprintf(w, "Undid %s.\n", term.NumberOf(result.Undone, "correction", "corrections"))
		if result.Unlinked > 0 {
			fmt.Fprintf(w, "Removed %s between patients.\n", term.NumberOf(result.Unlinked, "link", "links"))
		}
		for _, failure := range result.Failed {
			fmt.Fprintf(w, "Correction %d stays in force: %s\n", failure.Number, term.Escape(failure.Why))
		}
	})
	if err == nil && result.LinksKept > 0 {
		err = fmt.Errorf("%w: %s changed meanwhile and stayed; repeat the dry run", term.ErrPartly, term.NumberOf(result.LinksKept, "link", "links"))
	}
	if err == nil && len(result.Failed) > 0 {
		err = fmt.Errorf("%w: %s could not be undone", term.ErrPartly, term.NumberOf(len(result.Failed), "correction", "corrections"))
	}
	return err
}

// preview fails without --dry-run, so that a script cannot mistake it for the undo.
func (c qcUndoCmd) preview(ctx context.Context, g *Globals, client *admin.Client, f curate.Selection) error {
	p, err := client.PreviewUndo(ctx, f)
	if err != nil {
		return err
	}
	err = g.print(struct {
		admin.UndoPreview
		DryRun bool `json:"dry_run"`
	}{p, true}, func(w io.Writer) { printUndoPreview(w, p) })
	if err == nil && !c.DryRun {
		err = fmt.Errorf("%w: nothing was undone; an undo by filters needs --confirm with the code of its dry run", term.ErrUsage)
	}
	return err
}

func printUndoPreview(w io.Writer, p admin.UndoPreview) {
	if p.Count+p.Links == 0 {
		fmt.Fprintln(w, "No correction in force matches. Names must match exactly, including their case.")
		return
	}
	for _, c := range p.Newest {
		printCorrection(w, c)
	}
	if p.Count > len(p.Newest) {
		fmt.Fprintf(w, "These are the newest %d. osteon qc history lists all with the same filters.\n", len(p.Newest))
	}
	fmt.Fprintf(w, "\nThis would undo %s:\n", term.NumberOf(p.Count, "correction", "corrections"))
	for _, kind := range slices.Sorted(maps.Keys(p.Kinds)) {
		fmt.Fprintf(w, "   %s: %d\n", kind, p.Kinds[kind])
	}
	if p.Links > 0 {
		fmt.Fprintf(w, "It would remove %s between patients. The newest:\n", term.NumberOf(p.Links, "link", "links"))
	}
	for _, l := range p.NewestLinks {
		fmt.Fprintf(w, "   %s and %s (%s, %s)\n", term.Escape(l.Patient), term.Escape(l.Other), l.At.Local().Format(time.DateTime), term.Escape(l.By))
	}
	fmt.Fprintf(w, "Dry run: nothing was changed. To undo them, run the command without --dry-run and with --confirm %s\n", p.Confirm)
}
