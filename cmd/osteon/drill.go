package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/safety"
)

type drillCmd struct {
	Run     drillRunCmd     `cmd:"" default:"withargs" help:"Read studies as if a site or some nodes were lost, and check that they match what was received."`
	Restore drillRestoreCmd `cmd:"" help:"Restore this node's backup and the off-ring copy's into scratch space, compare them with the catalog, and read studies through them."`
	List    drillListCmd    `cmd:"" help:"List past drills."`
	Show    drillShowCmd    `cmd:"" help:"Show the report of a drill."`
}

type drillRunCmd struct {
	Lose    []string `help:"Parts to treat as lost: site=NAME or node=NAME, separated by commas. Default: the site that has gone longest without a drill." placeholder:"site=B"`
	Studies int      `help:"Number of studies to read, chosen at random." default:"200" placeholder:"N"`
}

func (c drillRunCmd) Run(ctx context.Context, g *Globals) error {
	lose, err := parseDown(c.Lose, "site", "node")
	if err != nil {
		return err
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	r, err := client.Drill(ctx, safety.DrillRequest{Sites: lose["site"], Nodes: lose["node"], Studies: c.Studies})
	if err != nil {
		return err
	}
	if err := g.print(r, func(w io.Writer) { printDrill(w, r) }); err != nil {
		return err
	}
	if !r.Good {
		return fmt.Errorf("%w: %d of %d studies cannot be read without %s", term.ErrPartly, r.FailedStudies, r.Studies, strings.Join(r.Asked, ", "))
	}
	return nil
}

type drillListCmd struct{}

func (drillListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Drills(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "DRILL", "AT", "WITHOUT", "STUDIES", "FAILED", "TOOK", "SIGNED BY")
		defer t.flush()
		for _, r := range list {
			t.row(r.ID, r.At.Local().Format(time.DateTime), strings.Join(r.Asked, ", "),
				r.Studies, r.FailedStudies, time.Duration(r.Took), choose(r.SignedBy != "", r.SignedBy, "NOT VALID"))
		}
	})
}

type drillShowCmd struct {
	ID string `arg:"" optional:"" help:"ID of the drill, as shown by osteon drill list. Default: the latest drill."`
}

func (c drillShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Drills(ctx)
	if err != nil {
		return err
	}
	for _, r := range list {
		if c.ID == "" || r.ID == c.ID {
			return g.print(r, func(w io.Writer) { printDrill(w, r) })
		}
	}
	return fmt.Errorf("%w: no such drill; see osteon drill list", config.ErrNotFound)
}

func printDrill(w io.Writer, r safety.DrillReport) {
	fmt.Fprintf(w, "drill      %s at %s by %s\n", r.ID, r.At.Local().Format(time.DateTime), r.By)
	fmt.Fprintf(w, "without    %s (%s)\n", strings.Join(r.Asked, ", "), strings.Join(r.Away, ", "))
	took := time.Duration(r.Took)
	rate := ""
	if took > 0 {
		rate = fmt.Sprintf(", %s a second", term.Bytes(int64(float64(r.Bytes)/took.Seconds())))
	}
	fmt.Fprintf(w, "read       %d studies, %d instances, %s in %s%s\n", r.Studies, r.Instances, term.Bytes(r.Bytes), took, rate)
	if r.Good {
		fmt.Fprintln(w, "result     good: every instance is as it was received")
	} else {
		fmt.Fprintf(w, "result     %d instances of %d studies could not be read\n", r.FailedInstances, r.FailedStudies)
		for _, f := range r.Failures {
			fmt.Fprintf(w, "  %s  %d instances: %s\n", f.Study, f.Instances, f.Why)
		}
	}
	if r.SignedBy == "" {
		fmt.Fprintf(w, "signature  NOT VALID: %s\n", r.Unsigned)
		return
	}
	fmt.Fprintf(w, "signature  of node %s\n", r.SignedBy)
}

type drillRestoreCmd struct {
	Studies int `help:"Number of studies to read, chosen at random." default:"200" placeholder:"N"`
}

func (c drillRestoreCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	p, err := client.ProveRestore(ctx, c.Studies)
	if err != nil {
		return err
	}
	err = g.print(p, func(w io.Writer) {
		t := newTable(w, "BACKUP", "RESULT", "AUDIT ENTRIES", "STUDIES", "INSTANCES", "CONFIRMED BY A SECOND PARSER", "TOOK")
		defer t.flush()
		for _, r := range p.Trials {
			good := choose(r.Uncopied == 0, "good", fmt.Sprintf("good, but lacks %d new packs", r.Uncopied))
			t.row(choose(r.OffRing, "off-ring copy", "this node"), choose(r.Failure == "", good, "FAILED"),
				r.AuditEntries, r.Studies, r.Instances, r.Instances-r.Unparsed, fmt.Sprintf("%.1fs", r.Seconds))
		}
	})
	if err == nil && p.Failure() != "" {
		return fmt.Errorf("%w: %s", term.ErrPartly, p.Failure())
	}
	return err
}
