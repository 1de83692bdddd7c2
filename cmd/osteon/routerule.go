package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/route"
	"osteon/node/admin"
)

type routeRuleCmds struct {
	Add    routeAddCmd    `cmd:"" help:"Add a rule that sends new studies to an AE or a DICOMweb server, or announces them to a webhook."`
	List   routeListCmd   `cmd:"" help:"List the routes, with the studies for which a condition failed."`
	Set    routeSetCmd    `cmd:"" help:"Change a route, or turn it on or off."`
	Remove routeRemoveCmd `cmd:"" help:"Remove a route, and drop the studies that it has queued."`
	Test   routeTestCmd   `cmd:"" help:"Show which past studies a condition selects. Nothing is sent."`
}

type routeFlags struct {
	Name              string  `arg:"" help:"Name of the route, such as chest-ai."`
	When              *string `help:"Condition in CEL, such as '\"CT\" in modalities'. osteon route test --study UID shows the fields." placeholder:"CONDITION"`
	Only              *string `help:"Send only the series and SOP classes that meet this condition, such as '\"SR\" in modalities'. An empty one sends whole studies." placeholder:"CONDITION"`
	To                *string `help:"Title of the registered AE or DICOMweb server that gets the studies." placeholder:"AE" xor:"to"`
	Webhook           *string `help:"Announce the studies to this URL. Allow its host first, with osteon route host allow." placeholder:"URL" xor:"to"`
	Deidentify        bool    `help:"De-identify with the basic profile."`
	DeidentifyProfile *string `help:"De-identify with this profile." placeholder:"NAME"`
	Off               bool    `help:"Turn the route off. Studies that become stable meanwhile are not sent later."`
}

func (f routeFlags) request() (route.Request, error) {
	r := route.Request{Name: f.Name, When: f.When, To: f.To, Webhook: f.Webhook, Only: f.Only}
	profile, err := chosenProfile(f.Deidentify, f.DeidentifyProfile)
	if err != nil {
		return r, err
	}
	if profile != "" {
		r.Profile = &profile
	}
	if f.Off {
		r.On = new(false)
	}
	return r, nil
}

type routeAddCmd struct{ routeFlags }

func (c routeAddCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := c.request()
	if err != nil {
		return err
	}
	s, err := client.AddRoutingRule(ctx, r)
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) {
		printRoutes(w, s)
		fmt.Fprintf(w, "\nPast studies are not sent. To see which of them match, run: osteon route test %s\n", term.Escape(s.Name))
	})
}

type routeSetCmd struct {
	routeFlags
	Identified bool `help:"Stop de-identifying, and send the studies as they are."`
	On         bool `help:"Turn the route on, for the studies that become stable from now on."`
	DryRun     bool `help:"Say how much more would leave, and change nothing."`
}

func (c routeSetCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := c.request()
	switch {
	case err != nil:
		return err
	case c.On && c.Off:
		return fmt.Errorf("%w: give --on or --off, not both", term.ErrUsage)
	case c.Identified && r.Profile != nil:
		return fmt.Errorf("%w: give --identified or a de-identification profile, not both", term.ErrUsage)
	case c.Identified:
		r.Profile = new("")
	}
	if c.On {
		r.On = new(true)
	}
	if r == (route.Request{Name: c.Name}) {
		return fmt.Errorf("%w: name what to change, such as --when, --to or --off", term.ErrUsage)
	}
	set := client.SetRoutingRule
	if c.DryRun {
		set = client.RehearseRoutingRule
	}
	s, err := set(ctx, c.Name, r)
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) {
		if printRoutes(w, s); c.DryRun {
			fmt.Fprintln(w, "\nNothing was changed.")
		}
	})
}

type routeListCmd struct{}

func (routeListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.RoutingRules(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) { printRoutes(w, list...) })
}

func printRoutes(w io.Writer, list ...route.Status) {
	if len(list) == 0 {
		fmt.Fprintln(w, "There is no route. Add one with osteon route add.")
		return
	}
	t := newTable(w, "NAME", "STATE", "TO", "DE-IDENTIFIED", "MATCHED", "WHEN")
	for _, s := range list {
		state := map[bool]string{true: "on", false: "off"}[s.On]
		if s.Only != "" {
			s.When += "; only " + s.Only
		}
		t.row(s.Name, state, cmp.Or(s.To, s.Webhook), cmp.Or(s.Profile, "no"), s.Matched, strings.Join(strings.Fields(s.When), " "))
	}
	t.flush()
	for _, s := range list {
		if s.Widening != nil {
			fmt.Fprintf(w, "\nWarning: %s\n", term.Escape(s.Widening.Warning))
		}
		if s.Mistake != "" {
			fmt.Fprintf(w, "\nThe condition of %s is wrong: %s.\n", term.Escape(s.Name), term.Escape(s.Mistake))
		}
		if s.Failed == 0 {
			continue
		}
		fmt.Fprintf(w, "\nThe condition of %s failed for %s. Correct it, and use osteon study send for those that should go.\n",
			term.Escape(s.Name), term.NumberOf(s.Failed, "study", "studies"))
		printRuleFaults(w, s.Faults)
	}
}

func printRuleFaults(w io.Writer, faults []route.Fault) {
	t := newTable(w, "STUDY", "CAUSE")
	for _, f := range faults {
		t.row(f.Study, f.Why)
	}
	t.flush()
}

type routeRemoveCmd struct {
	Name string `arg:"" help:"Name of the route, as shown by osteon route list."`
}

func (c routeRemoveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if err := client.RemoveRoutingRule(ctx, c.Name); err != nil {
		return err
	}
	return g.print(map[string]string{"name": c.Name, "state": "removed"}, func(w io.Writer) { fmt.Fprintf(w, "%s removed\n", term.Escape(c.Name)) })
}

type routeTestCmd struct {
	Name  string `arg:"" optional:"" help:"Name of a saved route."`
	When  string `help:"Try this condition instead of a saved route." placeholder:"CONDITION"`
	Date  string `help:"Try the studies of this day or range, such as 20240101-20240131." placeholder:"RANGE" xor:"which"`
	Study string `help:"Try this study only, and show the values of its fields." placeholder:"UID" xor:"which"`
	Limit int    `help:"Number of studies to try, newest first. Default: 200." placeholder:"N"`
}

func (c routeTestCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.Name == "" && c.When == "" && c.Study != "" {
		c.When = "true"
	}
	if (c.Name == "") == (c.When == "") {
		return fmt.Errorf("%w: give either the name of a route or --when", term.ErrUsage)
	}
	r, err := client.TestRoutingRule(ctx, route.Trial{Name: c.Name, When: c.When, Date: c.Date, Study: c.Study, Limit: c.Limit})
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printRouteTest(w, r) })
}

func printRouteTest(w io.Writer, r route.Report) {
	if len(r.Fields) > 0 {
		t := newTable(w, "FIELD", "VALUE")
		for _, f := range route.Fields() {
			t.row(f.Name, r.Fields[f.Name])
		}
		t.flush()
		fmt.Fprintln(w)
	}
	if len(r.Studies) > 0 {
		t := newTable(w, "STUDY", "DATE", "PATIENT ID", "MODALITIES", "DESCRIPTION", "RESULT")
		for _, s := range r.Studies {
			t.row(s.Study, s.Date, s.PatientID, strings.Join(s.Modalities, ","), s.Description, cmp.Or(s.Error, "matches"))
		}
		t.flush()
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "Tried %s: %d matched, %d failed. Nothing was sent.\n", term.NumberOf(r.Tested, "study", "studies"), r.Matched, r.Failed)
	if r.More {
		fmt.Fprintln(w, "There are older studies. Raise --limit, or give --date.")
	}
}
