package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/safety"
)

type durabilityCmd struct {
	NodeLoss    float64       `help:"Probability that a node loses its disk within a year. Default: 0.04." placeholder:"P"`
	NodeRepair  time.Duration `help:"Time to rebuild a lost node's data. Default: the time to transfer it, plus 72h unless other nodes are known to take it." placeholder:"TIME"`
	SiteLoss    float64       `help:"Probability that a site is destroyed within a year. Default: 0.001." placeholder:"P"`
	SiteRebuild time.Duration `help:"Time to rebuild a lost site's data. Default: the time to transfer it, plus 14 days." placeholder:"TIME"`
}

func (c durabilityCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.Durability(ctx, safety.Assumed{
		NodeLoss: c.NodeLoss, NodeRepair: config.Duration(c.NodeRepair), SiteLoss: c.SiteLoss, SiteRebuild: config.Duration(c.SiteRebuild),
	})
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printDurability(w, r) })
}

func printDurability(w io.Writer, r safety.DurabilityReport) {
	a := r.Assumed
	fmt.Fprintln(w, "assumed")
	fmt.Fprintf(w, "  a node loses its disk with chance %.3g a year and is whole again after %s (%s)\n", a.NodeLoss, time.Duration(a.NodeRepair),
		choose(a.Measured, "measured", "not measured"))
	fmt.Fprintf(w, "  a site is destroyed with chance %.3g a year and rebuilt after %s\n", a.SiteLoss, time.Duration(a.SiteRebuild))
	fmt.Fprintln(w, "  what is out of reach now counts as lost; nodes and sites fail independently of each other")
	fmt.Fprintln(w)
	t := newTable(w, "STORED AS", "AWAY", "PACKS", "NOT SEALED YET", "LOST IN 1 YEAR", "IN 30 YEARS", "MOSTLY BY")
	line := func(name string, g safety.DurabilityGroup) {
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
	if r.NewSmall != nil {
		line("new small packs: "+r.NewSmall.Stored, *r.NewSmall)
	}
	t.flush()
	fmt.Fprintf(w, "\nexpected losses: %.2g packs or unsealed instances in a year, %.2g in 30 years\n", r.ExpectedYear, r.ExpectedThirtyYears)
	fmt.Fprintln(w, "\nnot modelled")
	for _, s := range r.NotModelled {
		fmt.Fprintf(w, "  %s\n", s)
	}
}
