package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/safety"
)

// surviveCmd says what the ring survives.
type surviveCmd struct {
	Show surviveShowCmd `cmd:"" default:"withargs" help:"Show which failures the ring survives now, separately for data, stores, Storage Commitment and quorum."`

	Set   surviveSetCmd   `cmd:"" help:"Set which failure studies must survive: all studies, or those of a modality, AE or site."`
	Rules surviveRulesCmd `cmd:"" help:"List the rules that osteon survive set recorded."`
}

type surviveShowCmd struct {
	Weakest int `help:"List up to this many studies that are protected less than required." default:"10" placeholder:"N"`
}

func (c surviveShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.Survive(ctx, c.Weakest)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printSurvive(w, r) })
}

func printSurvive(w io.Writer, r safety.SurviveReport) {
	fmt.Fprintf(w, "target      %s\n", targetText(r.Wanted))
	printSurvival(w, r.Survives)
	if len(r.Down) > 0 {
		fmt.Fprintf(w, "down        %s\n", strings.Join(r.Down, ", "))
	}
	for _, a := range r.Advice {
		printAdvice(w, &a)
	}
	if len(r.Stored) > 0 {
		fmt.Fprintln(w)
		t := newTable(w, "STORED DATA", "PACKS", "NOT SEALED YET", "INSTANCES", "SIZE")
		for _, c := range r.Stored {
			t.row(survivalText(c.Survives, outOfReach), c.Packs, c.Journalled, c.Instances, term.Bytes(c.Bytes))
		}
		t.flush()
	}
	if len(r.Weakest) > 0 {
		fmt.Fprintln(w)
		t := newTable(w, "WEAKEST STUDIES", "NOW", "STORED AS", "UNREACHABLE")
		for _, s := range r.Weakest {
			t.row(s.Study, survivalText(s.Survives, outOfReach), s.Stored, s.Away)
		}
		t.flush()
	}
}

// printAdvice prints a weakness, if there is one, and each sentence of its remedy on a line.
func printAdvice(w io.Writer, a *safety.Advice) {
	if a == nil {
		return
	}
	fmt.Fprintf(w, "note        %s\n", a.Found)
	for sentence := range strings.SplitAfterSeq(a.Remedy, ". ") {
		fmt.Fprintf(w, "            %s\n", strings.TrimSpace(sentence))
	}
}

// printSurvival prints the result of a forecast, which has waited for any count.
func printSurvival(w io.Writer, s safety.Survival) {
	lines := survivalLines(s)
	if s.Data == safety.SurviveUnknown {
		lines[0].text = "not known until the nodes have rebuilt their missing shards"
	}
	for _, line := range lines {
		fmt.Fprintf(w, "%-11s %s\n", line.what, line.text)
	}
}

// printSurvivalUnder prints the same with a label before the first line, as wide as those of status.
func printSurvivalUnder(w io.Writer, label string, s safety.Survival) {
	for _, line := range survivalLines(s) {
		fmt.Fprintf(w, "%-9s %-11s %s\n", label, line.what, line.text)
		label = ""
	}
}

type survivalLine struct{ what, text string }

// survivalLines are the words of every command for what a ring survives.
func survivalLines(s safety.Survival) []survivalLine {
	return []survivalLine{
		{"data", survivalText(s.Data, "partly "+outOfReach)},
		{"stores", survivalText(s.Stores, "stopped: new images are refused")},
		{"commitment", survivalText(s.Commitment, "stopped: Storage Commitment requests are queued")},
		{"quorum", survivalText(s.Quorum, "lost: studies are not sealed and settings cannot change")},
	}
}

// outOfReach is said of what cannot be read at the moment. Whether it is lost depends on what comes back.
const outOfReach = "unreadable until nodes or disks return"

// survivalText says what is survived, or ended where it has ended already.
func survivalText(s place.Survive, ended string) string {
	switch s {
	case place.SurviveLost, "":
		return ended
	case place.SurviveNone:
		return "would not survive another failure"
	case safety.SurviveUnknown:
		return "not known yet: the node is still counting, or nodes lack shards; run osteon survive to learn more"
	}
	return "survives " + s.Phrase()
}
