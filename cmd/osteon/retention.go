package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/parse"
	"osteon/node/admin"
)

type retentionCmd struct {
	Set    retentionSetCmd    `cmd:"" help:"Set how long studies are kept. Studies that match no rule are kept forever."`
	List   retentionListCmd   `cmd:"" help:"List the retention rules."`
	Remove retentionRemoveCmd `cmd:"" help:"Remove a retention rule."`
	Due    retentionDueCmd    `cmd:"" help:"List the expired studies. Nothing is changed."`
	Preset retentionPresetCmd `cmd:"" help:"Use ready-made rules for some countries, with their legal sources. They are not legal advice."`
}

type retentionSetCmd struct {
	Name      string `arg:"" help:"Name of the rule. A rule with the same name is replaced."`
	Years     int    `help:"Keep studies for this many years after the study date, or after their arrival if that is later." required:"" placeholder:"N"`
	LastVisit bool   `help:"Count the years from the patient's latest study."`
	UntilAge  int    `help:"Also keep studies until the patient reaches this age. Without a birth date they are kept forever." placeholder:"N"`
	Modality  string `help:"Apply the rule only to these modalities, such as MG or MG,CT. A study expires only when each of its modalities has a rule; the longest rule wins." placeholder:"CODE"`
	dryRunFlag
	askFlags
}

// retentionResult is the JSON of retention set.
type retentionResult struct {
	curate.RetentionRule
	DryRun  bool                   `json:"dry_run,omitempty"`
	Touched *admin.RetentionEffect `json:"touched,omitempty"`
}

func (c retentionSetCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	rule := curate.RetentionRule{Name: c.Name, Modality: c.Modality, Years: c.Years, LastVisit: c.LastVisit, UntilAge: c.UntilAge}
	if c.DryRun {
		return c.preview(ctx, g, client, rule)
	}
	asks, err := c.asks(ctx, client)
	if err != nil {
		return err
	}
	if asks {
		return g.ask(ctx, admin.Request{Kind: "set retention", Rules: []curate.RetentionRule{rule}, Why: c.Reason}, c.signFlags)
	}
	if err := client.WithReason(c.Reason).SetRetention(ctx, rule); err != nil {
		return err
	}
	effect, err := client.CountRetention(ctx, rule)
	result := retentionResult{RetentionRule: rule, Touched: counted(g, effect, err)}
	return g.print(result, func(w io.Writer) {
		fmt.Fprintf(w, "Rule %s is set.\n", rule.Name)
		if result.Touched != nil {
			printRetentionEffect(w, effect)
		}
		fmt.Fprintln(w, "Expired studies are hidden within an hour and deleted 30 days later.")
		fmt.Fprintln(w, "A study is kept if, by then, it is held, restored, sent again or covered by a longer rule.")
		fmt.Fprintln(w, "To list the expired studies: osteon retention due")
	})
}

func (c retentionSetCmd) preview(ctx context.Context, g *Globals, client *admin.Client, rule curate.RetentionRule) error {
	if err := c.check(); err != nil {
		return err
	}
	asks, err := c.asks(ctx, client)
	if err != nil {
		return err
	}
	effect, err := client.PreviewRetention(ctx, admin.RetentionChange{Rule: rule, Ask: asks, Why: c.Reason})
	if err != nil {
		return err
	}
	return g.print(retentionResult{RetentionRule: rule, DryRun: true, Touched: &effect}, func(w io.Writer) {
		printRules(w, []curate.RetentionRule{rule})
		printRetentionEffect(w, effect)
		fmt.Fprintln(w, dryRunNote)
	})
}

func printRetentionEffect(w io.Writer, e admin.RetentionEffect) {
	fmt.Fprintf(w, "The rule matches %s. Expired today with this rule: %d", studiesText(e.Matched), e.Expired)
	if e.Held > 0 {
		fmt.Fprintf(w, ", of which a hold keeps %d", e.Held)
	}
	fmt.Fprintln(w, ".")
	if e.Partial {
		fmt.Fprintln(w, partialCountNote)
	}
}

const partialCountNote = "The count stopped early because the archive is large. Add --dry-run to count all studies."

// counted returns the count that follows a change, or nil after a warning: the change was made, so a
// failed count must not fail the command.
func counted[T any](g *Globals, count T, err error) *T {
	if err != nil {
		fmt.Fprintln(g.stderr, "osteon: the rule is set, but its studies were not counted:", err)
		return nil
	}
	return &count
}

type retentionListCmd struct{}

func (retentionListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Retention(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "No retention rules are set. All studies are kept forever.")
			return
		}
		printRules(w, list)
	})
}

func printRules(w io.Writer, list []curate.RetentionRule) {
	t := newTable(w, "NAME", "MODALITY", "YEARS", "AFTER", "UNTIL AGE")
	defer t.flush()
	for _, r := range list {
		after := "the study"
		if r.LastVisit {
			after = "the latest study"
		}
		t.row(r.Name, orAny(r.Modality), r.Years, after, r.UntilAge)
	}
}

type retentionRemoveCmd struct {
	Name string `arg:"" help:"Name of the rule, as shown by osteon retention list."`
	askFlags
}

func (c retentionRemoveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	asks, err := c.asks(ctx, client)
	if err != nil {
		return err
	}
	if asks {
		return g.ask(ctx, admin.Request{Kind: "set retention", Rules: []curate.RetentionRule{{Name: c.Name}}, Why: c.Reason}, c.signFlags)
	}
	if err := client.WithReason(c.Reason).RemoveRetention(ctx, c.Name); err != nil {
		return err
	}
	return g.print(map[string]string{"name": c.Name, "state": "removed"}, func(w io.Writer) { fmt.Fprintf(w, "%s removed\n", c.Name) })
}

type retentionDueCmd struct {
	At string `help:"List the studies that are expired on this day instead of today." placeholder:"YYYY-MM-DD"`
}

func (c retentionDueCmd) Run(ctx context.Context, g *Globals) error {
	day := time.Now()
	if c.At != "" {
		var err error
		if day, err = parse.Date(parse.ResolveDays(c.At, day)); err != nil {
			return fmt.Errorf("%w: --at: %w", term.ErrUsage, err)
		}
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	list, err := client.Expired(ctx, day)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) { printExpired(w, list) })
}

func printExpired(w io.Writer, list []curate.Expired) {
	t := newTable(w, "STUDY", "RULE", "KEPT UNTIL", "HELD")
	defer t.flush()
	for _, e := range list {
		t.row(e.Study, e.Rule, e.Until.Format(time.DateOnly), e.Held)
	}
}
