package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/node/admin"
	"osteon/node/config"
)

type retentionPresetCmd struct {
	List  presetListCmd  `cmd:"" help:"List the presets."`
	Show  presetShowCmd  `cmd:"" help:"Show a preset's rules, their legal sources, and the cases that they do not cover."`
	Apply presetApplyCmd `cmd:"" help:"Set a preset's rules. Rules with other names stay, and the longest rule wins."`
}

const noAdvice = "This is not legal advice. Have the person responsible check the rules against current law."

type presetListCmd struct{}

func (presetListCmd) Run(g *Globals) error {
	list := curate.RetentionPresets()
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "NAME", "WHERE", "YEARS")
		for _, p := range list {
			t.row(p.Name, p.Where, p.Rules[0].Years)
		}
		t.flush()
		fmt.Fprintln(w, noAdvice)
	})
}

// presetArg names a preset.
type presetArg struct {
	Name string `arg:"" help:"Name of the preset, as shown by osteon retention preset list."`
}

func (c presetArg) find() (curate.RetentionPreset, error) {
	list := curate.RetentionPresets()
	i := slices.IndexFunc(list, func(p curate.RetentionPreset) bool { return strings.EqualFold(p.Name, c.Name) })
	if i < 0 {
		return curate.RetentionPreset{}, fmt.Errorf("%w: no preset is named %.40q; run osteon retention preset list", config.ErrNotFound, c.Name)
	}
	return list[i], nil
}

type presetShowCmd struct{ presetArg }

func (c presetShowCmd) Run(g *Globals) error {
	p, err := c.find()
	if err != nil {
		return err
	}
	return g.print(p, func(w io.Writer) {
		fmt.Fprintln(w, p.Where)
		printRules(w, p.Rules)
		for _, s := range p.Sources {
			fmt.Fprintf(w, "%s\n    %s\n", s.Says, s.URL)
		}
		fmt.Fprintf(w, "%s\n%s\n", p.Look, noAdvice)
	})
}

type presetApplyCmd struct {
	presetArg
	DryRun bool `help:"List the studies that would be expired today under the preset and the existing rules, but change nothing."`
	askFlags
}

func (c presetApplyCmd) Run(ctx context.Context, g *Globals) error {
	p, err := c.find()
	if err != nil {
		return err
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	if c.DryRun {
		return c.dryRun(ctx, g, client, p)
	}
	asks, err := c.asks(ctx, client)
	if err != nil {
		return err
	}
	if asks {
		return g.ask(ctx, admin.Request{Kind: "set retention", Rules: p.Rules, Why: c.Reason}, c.signFlags)
	}
	for _, rule := range p.Rules {
		if err := client.WithReason(c.Reason).SetRetention(ctx, rule); err != nil {
			return err
		}
	}
	return g.print(p.Rules, func(w io.Writer) {
		fmt.Fprintf(w, "%d rules set. To list the expired studies: osteon retention due\n%s\n%s\n", len(p.Rules), p.Look, noAdvice)
	})
}

func (c presetApplyCmd) dryRun(ctx context.Context, g *Globals, client *admin.Client, p curate.RetentionPreset) error {
	rules, err := client.Retention(ctx)
	if err != nil {
		return err
	}
	rules = slices.DeleteFunc(rules, func(r curate.RetentionRule) bool {
		return slices.ContainsFunc(p.Rules, func(n curate.RetentionRule) bool { return n.Name == r.Name })
	})
	list, err := client.ExpiredBy(ctx, append(rules, p.Rules...), time.Now())
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		fmt.Fprintf(w, "Dry run: nothing was changed. %d studies would be expired today.\n", len(list))
		printExpired(w, list)
	})
}
