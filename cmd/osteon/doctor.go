package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/node/health"
)

type doctorCmd struct {
	All    bool   `xor:"mode" help:"Run every check on every node. Exit with code 1 if any node is down or fails a check."`
	Bundle string `xor:"mode" placeholder:"FILE" help:"Write a ZIP file for support, without patient data or secrets. This works while the node is down too."`
}

func (c doctorCmd) Run(ctx context.Context, g *Globals) error {
	if c.Bundle != "" {
		return writeBundle(ctx, g, c.Bundle)
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	checkup, err := client.Doctor(ctx)
	if err == nil && c.All {
		err = examineOthers(ctx, client, &checkup)
	}
	if err != nil {
		return err
	}
	if err := g.print(checkup, func(w io.Writer) { printCheckup(w, checkup) }); err != nil {
		return err
	}
	return c.verdict(checkup)
}

// examineOthers runs the doctor on the other live nodes. c already names the nodes that are down.
func examineOthers(ctx context.Context, client *admin.Client, c *health.Checkup) error {
	s, err := client.Status(ctx)
	if err != nil {
		return err
	}
	others := make([]health.Checkup, len(s.Nodes))
	var asking sync.WaitGroup
	for i, n := range s.Nodes {
		if !n.Live || n.Name == c.Node {
			continue
		}
		asking.Go(func() { // the node bounds its wait for another node
			var err error
			if others[i], err = client.DoctorAt(ctx, n.Name); err != nil {
				others[i] = health.Checkup{Node: n.Name, Findings: []health.Finding{{
					Check: "node", Health: health.HealthBad, Found: "not checked: " + err.Error(), Remedy: "Run osteon doctor on that node.",
				}}}
			}
		})
	}
	asking.Wait()
	for _, other := range others {
		c.Include(other)
	}
	return ctx.Err()
}

// verdict counts only this node's checks, unless --all is given. Scripts rely on that exit code.
func (c doctorCmd) verdict(checkup health.Checkup) error {
	var faulty []string // a node for each failed check
	for _, f := range checkup.Findings {
		if f.Health == health.HealthBad {
			faulty = append(faulty, checkup.Node)
		}
	}
	for _, p := range checkup.Problems {
		if c.All && p.Health == health.HealthBad {
			faulty = append(faulty, p.Nodes...)
		}
	}
	slices.Sort(faulty)
	switch {
	case len(faulty) == 0:
		return nil
	case c.All:
		return fmt.Errorf("checks failed on %s; fix those marked bad and run osteon doctor --all again", strings.Join(slices.Compact(faulty), ", "))
	}
	return fmt.Errorf("node %s failed %d of %d checks; fix those marked bad and run osteon doctor again", checkup.Node, len(faulty), len(checkup.Findings))
}

func printCheckup(w io.Writer, c health.Checkup) {
	all := slices.Clone(c.Findings)
	for _, p := range c.Problems {
		all = append(all, withNodes(p))
	}
	t := newTable(w, "RESULT", "CHECK", "FINDING")
	for _, f := range all {
		t.row(f.Health, f.Check, f.Found)
	}
	t.flush()
	heading := "\nWhat to do:\n"
	for _, f := range all {
		if f.Remedy != "" {
			fmt.Fprintf(w, "%s  %s: %s\n", heading, term.Escape(f.Check), term.Escape(f.Remedy))
			heading = ""
		}
	}
}

// withNodes returns a problem as a finding whose check names the nodes, such as "space on b1".
func withNodes(p health.Problem) health.Finding {
	p.Check += choose(p.Check == "node", " ", " on ") + strings.Join(p.Nodes, ", ")
	return p.Finding
}
