package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/safety"
)

type commitmentCmd struct {
	List  commitmentListCmd  `cmd:"" help:"List the unanswered Storage Commitment requests, oldest first, and the reason for each delay."`
	Floor commitmentFloorCmd `cmd:"" help:"Show the loss that images must survive before they are committed, or lower it for a time during an outage. Scanners may then delete images that are less protected."`
}

type commitmentListCmd struct{}

func (commitmentListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Commitments(ctx)
	if err != nil {
		return err
	}
	floor, _ := client.CommitFloor(ctx) // only for advice; an older node lacks the route
	return g.print(list, func(w io.Writer) {
		defer printAdvice(w, floor.Blocked)
		if len(list) == 0 {
			fmt.Fprintln(w, choose(floor.Blocked == nil, "every Storage Commitment request has been answered",
				"this node knows of no open Storage Commitment request"))
			return
		}
		t := newTable(w, "SINCE", "AE", "INSTANCES", "TAKEN BY", "STATE", "WHY")
		defer t.flush()
		for _, c := range list {
			t.row(c.At.Local().Format(time.DateTime), c.AE, c.Instances, c.Node, c.State, c.Why)
		}
	})
}

type commitmentFloorCmd struct {
	Level  string        `arg:"" optional:"" values:"none,node,site,site+node,normal" help:"Loss that images must still survive: none, node, site or site+node. normal ends the lowering. Omit it to show the floor."`
	For    time.Duration `help:"How long the floor stays lowered, at most 7 days. Required to lower it."`
	Reason string        `help:"Reason for the audit log. Required to lower the floor. Do not include patient details." placeholder:"TEXT"`
}

func (c commitmentFloorCmd) Run(ctx context.Context, g *Globals, client *admin.Client) (err error) {
	var r safety.FloorReport
	switch {
	case c.Level != "" && c.Level != "normal":
		r, err = client.LowerCommitFloor(ctx, admin.FloorRequest{
			Level: place.Survive(c.Level), For: config.Duration(c.For), Reason: c.Reason,
		})
	case c.For != 0 || c.Reason != "":
		err = fmt.Errorf("%w: --for and --reason go only with a lower level, such as node", term.ErrUsage)
	case c.Level == "":
		r, err = client.CommitFloor(ctx)
	default:
		r, err = client.ResetCommitFloor(ctx)
	}
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "floor       %s: %s\n", r.Level, choose(r.Level == place.SurviveNone,
			"images are committed even without redundancy",
			"images are committed once they survive "+r.Level.Phrase()))
		if r.Level != r.Normal {
			fmt.Fprintf(w, "normal      %s\n", r.Normal)
		}
		printAdvice(w, r.Lowered)
		printAdvice(w, r.Blocked)
	})
}
