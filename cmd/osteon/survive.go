package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"osteon/erasure/place"
	"osteon/node"
)

// surviveCmd says what the ring survives.
type surviveCmd struct {
	Show surviveShowCmd `cmd:"" default:"withargs" help:"Show what is survived now: data, stores, Storage Commitment and quorum apart."`

	Set   surviveSetCmd   `cmd:"" help:"Say what stored studies must survive: all of them, or those of a class."`
	Rules surviveRulesCmd `cmd:"" help:"Show what was set."`
}

type surviveShowCmd struct {
	Weakest int `help:"How many of the studies to name that survive less than is wanted." default:"10" placeholder:"N"`
}

func (c surviveShowCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	r, err := admin.Survive(ctx, c.Weakest)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printSurvive(w, r) })
}

func printSurvive(w io.Writer, r node.SurviveReport) {
	fmt.Fprintf(w, "wanted      %s\n", r.Wanted.Phrase())
	printSurvival(w, r.Survives)
	if len(r.Down) > 0 {
		fmt.Fprintf(w, "down        %s\n", strings.Join(r.Down, ", "))
	}
	if len(r.Stored) > 0 {
		fmt.Fprintln(w)
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(t, "WHAT IS STORED\tPACKS\tNOT SEALED YET\tINSTANCES\tSIZE")
		for _, c := range r.Stored {
			fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%s\n", survivalText(c.Survives, outOfReach), c.Packs, c.Journalled, c.Instances, bytesText(c.Bytes))
		}
		t.Flush()
	}
	if len(r.Weakest) > 0 {
		fmt.Fprintln(w)
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(t, "WEAKEST STUDIES\tNOW\tSTORED AS\tOUT OF REACH")
		for _, s := range r.Weakest {
			fmt.Fprintf(t, "%s\t%s\t%s\t%d\n", s.Study, survivalText(s.Survives, outOfReach), s.Stored, s.Away)
		}
		t.Flush()
	}
}

func printSurvival(w io.Writer, s node.Survival) {
	for _, line := range survivalLines(s) {
		fmt.Fprintf(w, "%-11s %s\n", line.what, line.text)
	}
}

// printSurvivalUnder prints the same with a label before the first line, as wide as those of status.
func printSurvivalUnder(w io.Writer, label string, s node.Survival) {
	for _, line := range survivalLines(s) {
		fmt.Fprintf(w, "%-9s %-11s %s\n", label, line.what, line.text)
		label = ""
	}
}

type survivalLine struct{ what, text string }

// survivalLines are the words of every command for what a ring survives.
func survivalLines(s node.Survival) []survivalLine {
	return []survivalLine{
		{"data", survivalText(s.Data, "in part "+outOfReach)},
		{"stores", survivalText(s.Stores, "stopped: none are taken")},
		{"commitment", survivalText(s.Commitment, "stopped: requests wait")},
		{"quorum", survivalText(s.Quorum, "stopped: nothing is sealed or decided")},
	}
}

// outOfReach is said of what cannot be read at the moment. Whether it is lost depends on what comes back.
const outOfReach = "out of reach while nodes or disks are away"

// survivalText says what is survived, or ended where it has ended already.
func survivalText(s place.Survive, ended string) string {
	switch s {
	case place.SurviveLost, "":
		return ended
	case place.SurviveNone:
		return "survives no further loss"
	case node.SurviveUnknown:
		return "not known yet: all packs are being gone through; osteon survive waits for that"
	}
	return "survives " + s.Phrase()
}
