package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/bench"
	"osteon/cmd/osteon/term"
)

// benchScenarioCmd plays scenarios on rings that it starts itself.
type benchScenarioCmd struct {
	Names     []string        `arg:"" optional:"" name:"name" help:"Scenarios to run. Omit them to list the available ones."`
	All       bool            `help:"Run all scenarios."`
	Duration  time.Duration   `short:"d" help:"Duration of each workload. In the day scenario, the length of the whole day." default:"10s"`
	Instances int             `help:"For the scale scenario: number of instances in the largest catalog. For priors: slices of a study, at most 100." default:"10000"`
	Profile   string          `help:"Kind of study to store: ct, mr, cr, dx, us, dbt, small, tiny or noise. Default: set by the scenario." values:"ct,mr,cr,dx,us,dbt,small,tiny,noise"`
	Sites     int             `help:"Number of sites. Default: set by the scenario."`
	Nodes     int             `help:"Number of nodes per site. Default: set by the scenario."`
	Studies   int             `help:"For the day and group scenarios: number of studies. Default: 5000 for group; for day, it depends on the duration."`
	RTT       []time.Duration `name:"rtt" help:"For the wan scenario: round-trip times between the sites. Default: 2 to 40 ms, followed by packet loss and limited bandwidth."`
	From      string          `help:"For the priors scenario: take the slices from the DICOM files under DIR. Default: generated ones." type:"existingdir" placeholder:"DIR"`
	Out       string          `short:"o" help:"Write the report to FILE: as a web page if the name ends in .html, otherwise as JSON." placeholder:"FILE"`
}

func (c *benchScenarioCmd) Run(ctx context.Context, g *Globals) (err error) {
	chosen := bench.Scenarios
	if !c.All {
		chosen = nil
		for _, name := range c.Names {
			i := slices.IndexFunc(bench.Scenarios, func(s bench.Scenario) bool { return s.Name == name })
			if i < 0 {
				return fmt.Errorf("%w: no scenario %q: osteon bench scenario lists them", term.ErrUsage, name)
			}
			chosen = append(chosen, bench.Scenarios[i])
		}
	}
	if len(chosen) == 0 {
		return listScenarios(g)
	}
	if _, ok := bench.Profiles[c.Profile]; c.Profile != "" && !ok {
		return fmt.Errorf("%w: no profile %q", term.ErrUsage, c.Profile)
	}
	ctx, binary, dir, remove, err := benchDir(ctx, g)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	report := bench.NewReport(benchArgs())
	options := bench.Options{Binary: binary, Dir: dir, Duration: c.Duration, Profile: c.Profile, Sites: c.Sites, Nodes: c.Nodes, Instances: c.Instances, Studies: c.Studies, RTT: c.RTT, Say: sayTo(g.stderr)}
	if c.From != "" {
		if options.Files, err = bench.ReadDirectory(ctx, c.From); err != nil {
			return err
		}
	}
	for _, s := range chosen {
		if err := s.Play(ctx, options, report); err != nil {
			return errors.Join(err, finish(g, report, c.Out)) // what was measured until then counts
		}
	}
	return finish(g, report, c.Out)
}

func listScenarios(g *Globals) error {
	type line struct {
		Name  string `json:"name"`
		About string `json:"about"`
		Sites int    `json:"sites"`
		Nodes int    `json:"nodesPerSite"`
	}
	var list []line
	for _, s := range bench.Scenarios {
		list = append(list, line{s.Name, s.About, s.Sites, s.Nodes})
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "SCENARIO", "RING", "WHAT")
		defer t.flush()
		for _, s := range list {
			t.row(s.Name, fmt.Sprintf("%dx%d", s.Sites, s.Nodes), s.About)
		}
	})
}
