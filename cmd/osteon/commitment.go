package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/node/admin"
)

type commitmentCmd struct {
	List commitmentListCmd `cmd:"" help:"List the unanswered Storage Commitment requests, oldest first, and the reason for each delay."`
}

type commitmentListCmd struct{}

func (commitmentListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Commitments(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "every Storage Commitment request has been answered")
			return
		}
		t := newTable(w, "SINCE", "AE", "INSTANCES", "TAKEN BY", "STATE", "WHY")
		defer t.flush()
		for _, c := range list {
			t.row(c.At.Local().Format(time.DateTime), c.AE, c.Instances, c.Node, c.State, c.Why)
		}
	})
}
