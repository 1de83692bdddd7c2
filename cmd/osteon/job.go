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
	List     jobListCmd     `cmd:"" help:"List the ring's long-running jobs, with their progress and remaining time."`
	Compress jobCompressCmd `cmd:"" help:"Compress the studies that were sealed without compression, as a throttled job in the whole ring."`
}

type jobCompressCmd struct {
	Stop bool `help:"Stop the job. A later start continues with the remaining studies."`
}

func (c jobCompressCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	change := client.StartCompression
	if c.Stop {
		change = client.StopCompression
	}
	r, err := change(ctx)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		switch {
		case c.Stop:
			fmt.Fprintln(w, "the job is stopped; each node finishes the pack that it is writing")
		case r.Job == nil || r.Job.LeftBytes == 0:
			fmt.Fprintln(w, "every pack is compressed already")
		default:
			fmt.Fprintf(w, "compressing %d packs (%s); osteon job list shows the progress\n", r.Job.Left, term.Bytes(r.Job.LeftBytes))
		}
	})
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
