package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"osteon/node"
)

type commitmentCmd struct {
	List commitmentListCmd `cmd:"" help:"List the unanswered Storage Commitment requests, oldest first, and the reason for each delay."`
}

type commitmentListCmd struct{}

func (commitmentListCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.Commitments(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "every Storage Commitment request has been answered")
			return
		}
		t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
		defer t.Flush()
		fmt.Fprintln(t, "SINCE\tAE\tINSTANCES\tTAKEN BY\tSTATE\tWHY")
		for _, c := range list {
			fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\t%s\n", c.At.Local().Format(time.DateTime), c.AE, c.Instances, c.Node, c.State, c.Why)
		}
	})
}
