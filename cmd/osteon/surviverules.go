package main

import (
	"context"
	"fmt"
	"io"

	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/safety"
	"osteon/raft/setting"
)

type surviveSetCmd struct {
	Survive  string `arg:"" help:"Failure that studies must survive: node, site, site+node (one site plus a node of another), two-sites or none. auto picks the strongest level that the ring can meet; with --modality, --ae or --site it removes that rule." enum:"node,site,site+node,two-sites,none,auto"`
	Modality string `help:"Apply the rule only to studies of these modalities, such as CT or CT,MG." placeholder:"CODE"`
	AE       string `name:"ae" help:"Apply the rule only to studies sent by this AE title." placeholder:"TITLE"`
	Site     string `help:"Apply the rule only to studies received at this site." placeholder:"SITE"`
	dryRunFlag
}

func (c surviveSetCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	rule := setting.SurviveRule{Modality: c.Modality, AE: c.AE, Site: place.SiteID(c.Site), Survive: place.Survive(c.Survive)}
	if c.Survive == "auto" {
		rule.Survive = place.SurviveAuto
	}
	if c.DryRun {
		return previewSurvive(ctx, g, client, rule)
	}
	policy, err := client.SetSurvive(ctx, rule)
	if err != nil {
		return err
	}
	effect, err := client.CountSurvive(ctx, rule)
	result := struct {
		safety.SurvivePolicy
		Touched *safety.SurviveEffect `json:"touched,omitempty"`
	}{policy, counted(g, effect, err)}
	return g.print(result, func(w io.Writer) {
		printSurvivePolicy(w, policy)
		if result.Touched != nil {
			printSurviveEffect(w, effect)
		}
		fmt.Fprintln(w, "New studies follow the rule at once. Stored studies are resealed in the background.")
	})
}

func previewSurvive(ctx context.Context, g *Globals, client *admin.Client, rule setting.SurviveRule) error {
	effect, err := client.PreviewSurvive(ctx, rule)
	if err != nil {
		return err
	}
	result := struct {
		Rule    setting.SurviveRule  `json:"rule"`
		DryRun  bool                 `json:"dry_run"`
		Touched safety.SurviveEffect `json:"touched"`
	}{rule, true, effect}
	return g.print(result, func(w io.Writer) {
		printSurviveEffect(w, effect)
		printUncommitted(w, effect.Uncommitted)
		fmt.Fprintln(w, dryRunNote)
	})
}

func printSurviveEffect(w io.Writer, e safety.SurviveEffect) {
	fmt.Fprintf(w, "The rule applies to %s.\n", studiesText(e.Matched))
	if e.Weaker > 0 {
		fmt.Fprintf(w, "%s must be resealed to survive %s.\n", studiesText(e.Weaker), e.Survive.Phrase())
	}
	if e.Partial {
		fmt.Fprintln(w, partialCountNote)
	}
}

func printUncommitted(w io.Writer, rules []string) {
	for _, rule := range rules {
		fmt.Fprintf(w, "Warning: Storage Commitment will never succeed for %s. Scanners will keep these images.\n", rule)
	}
}

type surviveRulesCmd struct{}

func (surviveRulesCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	policy, err := client.SurvivePolicy(ctx)
	if err != nil {
		return err
	}
	return g.print(policy, func(w io.Writer) { printSurvivePolicy(w, policy) })
}

func printSurvivePolicy(w io.Writer, p safety.SurvivePolicy) {
	defer printUncommitted(w, p.Uncommitted)
	t := newTable(w, "MODALITY", "AE", "SITE", "SURVIVES THE LOSS OF")
	defer t.flush()
	ring := string(p.Survive)
	if p.Survive == place.SurviveAuto {
		ring = fmt.Sprintf("%s (auto)", p.Best)
	}
	for _, r := range p.Rules {
		t.row(orAny(r.Modality), orAny(r.AE), orAny(string(r.Site)), r.Survive)
	}
	t.row("all others", " ", " ", ring)
	if p.Configured != "" {
		t.row("all others, sealed by this node", " ", " ", string(p.Configured)+" (from this node's configuration)")
	}
}

func orAny(s string) string {
	if s == "" {
		return "any"
	}
	return s
}
