package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/dispatch"
	"osteon/node/admin"
)

type routeQueueCmds struct {
	Queue  routeQueueCmd  `cmd:"" hidden:"" help:"List the studies that are waiting or have failed, and those sent in the last 7 days. The newer command is osteon queue list."`
	Retry  routeRetryCmd  `cmd:"" hidden:"" help:"Send failed and waiting studies now. The newer command is osteon queue retry."`
	Cancel routeCancelCmd `cmd:"" hidden:"" help:"Take waiting and failed studies out of the queue. The newer command is osteon queue cancel."`
}

type sendFilterFlags struct {
	ID    []string `arg:"" optional:"" help:"IDs of entries, as shown by osteon queue list."`
	To    string   `help:"Only entries for this destination." placeholder:"NAME"`
	Route string   `help:"Only entries of this route." placeholder:"NAME"`
	Study string   `help:"Only entries of this study." placeholder:"UID"`
	State string   `help:"Only entries in this state: waiting, sending, committing, sent, failed or cancelled." values:"waiting,sending,committing,sent,failed,cancelled" placeholder:"STATE"`
}

func (f sendFilterFlags) filter() dispatch.Filter {
	return dispatch.Filter{IDs: f.ID, To: f.To, Route: f.Route, Study: f.Study, State: dispatch.State(f.State)}
}

type routeQueueCmd struct{ sendFilterFlags }

func (c routeQueueCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Sends(ctx, c.filter())
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if printListing(w, list, len(c.ID) > 0); len(list.Entries) == 0 {
			fmt.Fprintln(w, "This command lists sends and routes. osteon queue list shows every kind of destination.")
		}
	})
}

func printListing(w io.Writer, list dispatch.Listing, objects bool) {
	var entries []dispatch.Entry
	for _, e := range list.Entries {
		if e.Reason != "" {
			e.Error += " (" + e.Reason + ")"
		}
		entries = append(entries, e.Entry)
	}
	if printSends(w, entries, objects); list.More {
		fmt.Fprintf(w, "The list stops at %d, but more match. Add a filter.\n", dispatch.ListedMax)
	}
}

// printSends prints entries, and if asked the objects that they did not send.
func printSends(w io.Writer, entries []dispatch.Entry, objects bool) {
	if len(entries) == 0 {
		fmt.Fprintln(w, "No entry matches.")
		return
	}
	t := newTable(w, "ID", "STATE", "TO", "PROFILE", "FROM", "SENT", "HELD BACK", "STUDY", "ERROR")
	for _, e := range entries {
		from := e.By
		if e.Route != "" {
			from = "route " + e.Route
		}
		sent := "" // a message has no objects
		if e.Instances > 0 {
			sent = fmt.Sprintf("%d/%d", e.Sent, e.Instances)
		}
		t.row(e.ID, e.State, strings.TrimSpace(e.Kind+" "+e.To), e.Profile, from, sent, e.HeldBack, e.Study, e.Error)
	}
	t.flush()
	for _, e := range entries {
		if e.Duplicates > 0 {
			fmt.Fprintf(w, "%s: The destination had %d of the objects already, and kept its earlier copies.\n", e.ID, e.Duplicates)
		}
		if !objects || len(e.Problems) == 0 {
			continue
		}
		fmt.Fprintln(w)
		t := newTable(w, "NOT SENT BY "+e.ID, "REASON")
		for _, p := range e.Problems {
			t.row(p.Instance, p.Reason)
		}
		t.flush()
		if more := e.Failed + e.HeldBack - len(e.Problems); more > 0 {
			fmt.Fprintf(w, "and %d more\n", more)
		}
	}
}

type routeRetryCmd struct {
	sendFilterFlags
	All bool `help:"Retry every failed and waiting entry."`
}

func (c routeRetryCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	changed, err := client.RetrySends(ctx, admin.SendChange{Filter: c.filter(), All: c.All})
	if err != nil {
		return err
	}
	return g.print(changed, func(w io.Writer) {
		fmt.Fprintf(w, "Queued %s again. osteon route queue shows the result.\n", term.NumberOf(changed.Entries, "study", "studies"))
		printHolds(w, changed)
	})
}

type routeCancelCmd struct {
	sendFilterFlags
	All bool `help:"Cancel every failed and waiting entry."`
}

func (c routeCancelCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	changed, err := client.CancelSends(ctx, admin.SendChange{Filter: c.filter(), All: c.All})
	if err != nil {
		return err
	}
	return g.print(changed, func(w io.Writer) {
		fmt.Fprintf(w, "Cancelled %s. Objects that have left stay at their destination.\n", term.NumberOf(changed.Entries, "entry", "entries"))
	})
}
