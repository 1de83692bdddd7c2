package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/node/config"
)

type worklistFetchCmd struct {
	Title string        `arg:"" optional:"" help:"AE title of the other system, as shown by osteon ae list. Omit it to list the systems that are polled regularly."`
	Date  string        `help:"Fetch steps that start on these dates: YYYYMMDD, YYYYMMDD-YYYYMMDD or YYYYMMDD-. Default: from today on." placeholder:"DATE"`
	Every time.Duration `help:"Repeat the fetch at this interval, such as 5m, each time from the current day on. Any node can run it." placeholder:"TIME"`
	Stop  bool          `help:"Stop the regular fetch. Entries that were already fetched are kept."`
}

func (c worklistFetchCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.Title == "" {
		return worklistSources(ctx, g, client)
	}
	if c.Every < 0 || c.Stop && c.Every > 0 || c.Every > 0 && c.Date != "" {
		return fmt.Errorf("%w: give only one of --every, --stop and --date", term.ErrUsage)
	}
	r, err := client.FetchWorklist(ctx, c.Title, admin.WorklistFetch{Date: c.Date, Every: config.Duration(c.Every), Stop: c.Stop})
	if err != nil {
		return err
	}
	if err := g.print(r, func(w io.Writer) {
		if c.Stop {
			fmt.Fprintf(w, "the worklist of %s is not fetched any more; what came from it stays\n", c.Title)
			return
		}
		fmt.Fprintf(w, "%d entries, %d of them new; %d that were listed before are removed\n", r.Listed, r.New, r.Removed)
		switch {
		case r.Limited || r.Unproven != "":
			fmt.Fprintf(w, "%s seems to limit its answers, so no entry is removed; %d entries that it did not list stay\n", c.Title, r.Kept)
		case r.Kept > 0:
			fmt.Fprintf(w, "%s returned an empty worklist: its %d earlier entries stay until it lists new ones; to delete one, run osteon worklist remove\n", c.Title, r.Kept)
		}
	}); err != nil {
		return err
	}
	if r.Unproven != "" {
		return fmt.Errorf("%w: the worklist may lack entries: %s; raise the limit on C-FIND results at %s", term.ErrPartly, r.Unproven, c.Title)
	}
	if r.Refused > 0 {
		return fmt.Errorf("%w: %d entries were skipped as invalid, the first because %s", term.ErrPartly, r.Refused, r.Why)
	}
	return nil
}

func worklistSources(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.WorklistSources(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "AE", "EVERY")
		defer t.flush()
		for _, s := range list {
			t.row(s.AE, time.Duration(s.Every))
		}
	})
}
