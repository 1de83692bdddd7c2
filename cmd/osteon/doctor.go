package main

import (
	"context"
	"fmt"
	"io"

	"osteon/node/admin"
	"osteon/node/health"
)

type doctorCmd struct{}

func (doctorCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	c, err := client.Doctor(ctx)
	if err != nil {
		return err
	}
	err = g.print(c, func(w io.Writer) {
		t := newTable(w, "RESULT", "CHECK", "FINDING")
		for _, f := range c.Findings {
			t.row(f.Health, f.Check, f.Found)
		}
		t.flush()
		heading := "\nWhat to do:\n"
		for _, f := range c.Findings {
			if f.Remedy != "" {
				fmt.Fprintf(w, "%s  %s: %s\n", heading, f.Check, f.Remedy)
				heading = ""
			}
		}
	})
	bad := 0
	for _, f := range c.Findings {
		if f.Health == health.HealthBad {
			bad++
		}
	}
	if err == nil && bad > 0 {
		err = fmt.Errorf("node %s failed %d of %d checks; fix those marked bad and run osteon doctor again", c.Node, bad, len(c.Findings))
	}
	return err
}
