package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/seal"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
)

type jobCmd struct {
	List     jobListCmd     `cmd:"" help:"List the ring's long-running jobs, with their progress and remaining time, and the background jobs that fail."`
	Compress jobCompressCmd `cmd:"" help:"Compress the studies that were sealed without compression, as a throttled job in the whole ring. With --dense, keep old studies in less space."`
}

type jobCompressCmd struct {
	Stop bool `help:"Stop the job. A later start continues with the remaining studies."`

	Dense     bool           `help:"Rewrite old studies as dense packs, without loss. This job stays on until you stop it."`
	OlderThan *time.Duration `help:"With --dense: how long a study must have received nothing. Default: the age of the running job, or 90d."`
}

func (c jobCompressCmd) runDense(ctx context.Context, g *Globals, client *admin.Client) (err error) {
	var r seal.DenseReport
	switch {
	case c.OlderThan != nil && (!c.Dense || c.Stop):
		return fmt.Errorf("%w: --older-than needs --dense, without --stop", term.ErrUsage)
	case c.OlderThan != nil && *c.OlderThan < time.Second:
		return fmt.Errorf("%w: --older-than must be 1s or more, such as 90d", term.ErrUsage)
	case c.Stop:
		r, err = client.StopDense(ctx)
	default:
		r, err = client.StartDense(ctx, admin.DenseRequest{OlderThan: config.Duration(*cmp.Or(c.OlderThan, new(time.Duration)))})
	}
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		if !r.On {
			fmt.Fprintln(w, "the job is off; a pack that is being rewritten stays as it was, and dense packs stay dense")
			return
		}
		age := (time.Duration(r.OlderThanSeconds) * time.Second).String()
		if day := int64(24 * 3600); r.OlderThanSeconds%day == 0 {
			age = fmt.Sprint(r.OlderThanSeconds/day, "d")
		}
		fmt.Fprintf(w, "studies become dense once they have received nothing for %s\n", age)
		if r.SavedBytes > 0 {
			fmt.Fprintf(w, "dense packs have saved %s, before redundancy\n", term.Bytes(r.SavedBytes))
		}
		if r.WouldSaveBytes > 0 {
			fmt.Fprintf(w, "the job will save about %s more\n", term.Bytes(r.WouldSaveBytes))
		}
	})
}

func (c jobCompressCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.Dense || c.OlderThan != nil {
		return c.runDense(ctx, g, client)
	}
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

type jobListCmd struct {
	Background bool `help:"List the jobs that each node repeats, with their last success and their failures."`
}

func (c jobListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.Background {
		nodes, err := client.BackgroundJobs(ctx)
		if err != nil {
			return err
		}
		return g.print(nodes, func(w io.Writer) { printBackgroundJobs(w, nodes) })
	}
	list, err := client.Jobs(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if nodes, err := client.BackgroundJobs(ctx); err == nil { // an older node has no such list
			defer printFailingJobs(w, nodes)
		}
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
			about := ""
			if j.Estimated {
				about = "about "
			}
			t.row(j.Kind, j.What, j.Since.Local().Format(time.DateTime), about+fmt.Sprint(j.Left),
				about+term.Bytes(j.LeftBytes), about+term.Bytes(j.TotalBytes), term.Bytes(j.Rate), remaining)
		}
	})
}

func printFailingJobs(w io.Writer, nodes []health.NodeJobs) {
	for i := range nodes {
		nodes[i].Jobs = slices.DeleteFunc(nodes[i].Jobs, func(j cluster.JobStatus) bool { return j.Failures == 0 })
	}
	if slices.ContainsFunc(nodes, func(n health.NodeJobs) bool { return len(n.Jobs) > 0 }) {
		fmt.Fprintln(w, "\nThese background jobs are failing. osteon job list --background shows all.")
		printBackgroundJobs(w, nodes)
	}
}

func printBackgroundJobs(w io.Writer, nodes []health.NodeJobs) {
	t := newTable(w, "NODE", "BACKGROUND JOB", "LAST SUCCESS", "FAILING SINCE", "CAUSE")
	for _, n := range nodes {
		if n.Error != "" {
			t.row(n.Node, "not known", "", "", n.Error)
		}
		for _, j := range n.Jobs {
			t.row(n.Node, j.Name, timeCell(j.LastSuccess), timeCell(j.FailingSince), j.Cause)
		}
	}
	t.flush()
}
