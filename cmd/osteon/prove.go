package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/parse"
	"osteon/node"
)

type whatifCmd struct {
	Down []string `help:"Parts to assume down, separated by commas: site=NAME, node=NAME, disk=ID or disk=PATH (see osteon disk list)." required:"" placeholder:"site=B,node=X"`
}

func (c whatifCmd) Run(ctx context.Context, g *Globals) error {
	down, err := parseDown(c.Down, "site", "node", "disk")
	if err != nil {
		return err
	}
	admin, err := g.admin()
	if err != nil {
		return err
	}
	r, err := admin.WhatIf(ctx, down["site"], down["node"], down["disk"])
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printWhatIf(w, r) })
}

// parseDown reads words such as site=NAME, of some kinds, into the names of each.
func parseDown(words []string, kinds ...string) (map[string][]string, error) {
	down := map[string][]string{}
	for _, word := range words {
		kind, name, _ := strings.Cut(word, "=")
		kind, name = strings.ToLower(parse.Trim(kind)), parse.Trim(name)
		if name == "" || !slices.Contains(kinds, kind) {
			return nil, fmt.Errorf("%w: %q: want %s=NAME", errUsage, word, strings.Join(kinds, "=NAME or "))
		}
		down[kind] = append(down[kind], name)
	}
	return down, nil
}

// storesPhrase says how instances are acknowledged, by the word of a WhatIfReport.
var storesPhrase = map[string]string{
	"two-sites": "acknowledged on two sites",
	"spooled":   "acknowledged with both copies at one site",
	"single":    "acknowledged with a single copy",
	"refused":   "refused",
}

func printWhatIf(w io.Writer, r node.WhatIfReport) {
	fmt.Fprintf(w, "without     %s\n", strings.Join(r.Away, ", "))
	if len(r.DownAlready) > 0 {
		fmt.Fprintf(w, "down now    %s\n", strings.Join(r.DownAlready, ", "))
	}
	fmt.Fprintf(w, "readable    %d studies, %d instances, %s\n", r.Readable.Studies, r.Readable.Instances, bytesText(r.Readable.Bytes))
	if r.Unreadable.Instances > 0 {
		fmt.Fprintf(w, "unreadable  %d studies, %d instances, %s until nodes are back\n", r.Unreadable.Studies, r.Unreadable.Instances, bytesText(r.Unreadable.Bytes))
		for _, s := range r.UnreadableStudies {
			fmt.Fprintf(w, "            %s\n", s)
		}
	}
	fmt.Fprintf(w, "stores      %s\n", storesPhrase[r.Stores])
	fmt.Fprintf(w, "commitment  %s\n", choose(r.Commits, "succeeds", "waits until nodes are back"))
	fmt.Fprintf(w, "quorum      %s\n", choose(r.Quorum, "kept", "lost: nothing is sealed or decided"))
	fmt.Fprintln(w, "\nfrom there on")
	printSurvival(w, r.Survives)
	for i, step := range r.First {
		if i == 0 {
			fmt.Fprintln(w, "\ndo first")
		}
		fmt.Fprintf(w, "%d. %s\n", i+1, step)
	}
}

func choose(yes bool, a, b string) string {
	if yes {
		return a
	}
	return b
}

type durabilityCmd struct {
	NodeLoss    float64       `help:"Probability that a node loses its disk within a year. Default: 0.04." placeholder:"P"`
	NodeRepair  time.Duration `help:"Time to rebuild a lost node's data. Default: the measured time, or 72h if there is none." placeholder:"TIME"`
	SiteLoss    float64       `help:"Probability that a site is destroyed within a year. Default: 0.001." placeholder:"P"`
	SiteRebuild time.Duration `help:"Time to rebuild a lost site's data. Default: 336h (14 days)." placeholder:"TIME"`
}

func (c durabilityCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	r, err := admin.Durability(ctx, node.Assumed{
		NodeLoss: c.NodeLoss, NodeRepair: node.Duration(c.NodeRepair), SiteLoss: c.SiteLoss, SiteRebuild: node.Duration(c.SiteRebuild),
	})
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printDurability(w, r) })
}

func printDurability(w io.Writer, r node.DurabilityReport) {
	a := r.Assumed
	fmt.Fprintln(w, "assumed")
	fmt.Fprintf(w, "  a node loses its disk with chance %.3g a year and is whole again after %s (%s)\n", a.NodeLoss, time.Duration(a.NodeRepair),
		choose(a.Measured, "measured", "not measured"))
	fmt.Fprintf(w, "  a site is destroyed with chance %.3g a year and rebuilt after %s\n", a.SiteLoss, time.Duration(a.SiteRebuild))
	fmt.Fprintln(w, "  what is out of reach now counts as lost; nodes and sites fail independently of each other")
	fmt.Fprintln(w)
	t := newTable(w, "STORED AS", "AWAY", "PACKS", "NOT SEALED YET", "LOST IN 1 YEAR", "IN 30 YEARS", "MOSTLY BY")
	line := func(name string, g node.DurabilityGroup) {
		if g.Unsolved != "" {
			t.row(name, g.Away, g.Packs, g.Journalled, "", "", g.Unsolved)
			return
		}
		t.row(name, g.Away, g.Packs, g.Journalled, fmt.Sprintf("%.2g", g.Year), fmt.Sprintf("%.2g", g.ThirtyYears),
			fmt.Sprintf("%s (%.3g %%)", g.Path, 100*g.PathShare))
	}
	for _, g := range r.Stored {
		line(g.Stored, g)
	}
	if r.New.Stored != "" {
		line("new packs: "+r.New.Stored, r.New)
	}
	t.flush()
	fmt.Fprintf(w, "\nexpected losses: %.2g packs or unsealed instances in a year, %.2g in 30 years\n", r.ExpectedYear, r.ExpectedThirtyYears)
	fmt.Fprintln(w, "\nnot modelled")
	for _, s := range r.NotModelled {
		fmt.Fprintf(w, "  %s\n", s)
	}
}

type drillCmd struct {
	Run  drillRunCmd  `cmd:"" default:"withargs" help:"Read studies as if a site or some nodes were lost, and check that they match what was received."`
	List drillListCmd `cmd:"" help:"List past drills."`
	Show drillShowCmd `cmd:"" help:"Show the report of a drill."`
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
	admin, err := g.admin()
	if err != nil {
		return err
	}
	r, err := admin.Drill(ctx, node.DrillRequest{Sites: lose["site"], Nodes: lose["node"], Studies: c.Studies})
	if err != nil {
		return err
	}
	if err := g.print(r, func(w io.Writer) { printDrill(w, r) }); err != nil {
		return err
	}
	if !r.Good {
		return fmt.Errorf("%w: %d of %d studies cannot be read without %s", errPartly, r.FailedStudies, r.Studies, strings.Join(r.Asked, ", "))
	}
	return nil
}

type drillListCmd struct{}

func (drillListCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.Drills(ctx)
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

func (c drillShowCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.Drills(ctx)
	if err != nil {
		return err
	}
	for _, r := range list {
		if c.ID == "" || r.ID == c.ID {
			return g.print(r, func(w io.Writer) { printDrill(w, r) })
		}
	}
	return fmt.Errorf("%w: no such drill: osteon drill list", node.ErrNotFound)
}

func printDrill(w io.Writer, r node.DrillReport) {
	fmt.Fprintf(w, "drill      %s at %s by %s\n", r.ID, r.At.Local().Format(time.DateTime), r.By)
	fmt.Fprintf(w, "without    %s (%s)\n", strings.Join(r.Asked, ", "), strings.Join(r.Away, ", "))
	took := time.Duration(r.Took)
	rate := ""
	if took > 0 {
		rate = fmt.Sprintf(", %s a second", bytesText(int64(float64(r.Bytes)/took.Seconds())))
	}
	fmt.Fprintf(w, "read       %d studies, %d instances, %s in %s%s\n", r.Studies, r.Instances, bytesText(r.Bytes), took, rate)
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
