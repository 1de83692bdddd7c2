package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
)

type jobCmd struct {
	List jobListCmd `cmd:"" help:"List the ring's long-running jobs, with their progress and remaining time."`
}

type jobListCmd struct{}

func (jobListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Jobs(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "no jobs are running")
			return
		}
		t := newTable(w, "JOB", "WHAT", "SINCE", "LEFT", "BYTES LEFT", "OF", "A SECOND", "REMAINING")
		defer t.flush()
		for _, j := range list {
			remaining := "not known yet"
			switch {
			case j.Waits != "":
				remaining = j.Waits
			case j.Remaining > 0:
				remaining = "about " + time.Duration(j.Remaining).String()
			}
			t.row(j.Kind, j.What, j.Since.Local().Format(time.DateTime), j.Left,
				term.Bytes(j.LeftBytes), term.Bytes(j.TotalBytes), term.Bytes(j.Rate), remaining)
		}
	})
}
