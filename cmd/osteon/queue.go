package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/dispatch"
	"osteon/node/admin"
)

type queueCmd struct {
	List   queueListCmd   `cmd:"" help:"List the entries that are waiting or have failed, those of the last 7 days, and the state of each destination."`
	Retry  queueRetryCmd  `cmd:"" help:"Send failed and waiting entries now. After a restore, this releases the destinations that it selects whole."`
	Cancel queueCancelCmd `cmd:"" help:"Take waiting and failed entries out of the queue."`
}

type queueFilterFlags struct {
	sendFilterFlags
	Kind string `help:"Only entries of this kind: send, webhook, forward, hl7, ian, mpps or rejection." values:"send,webhook,forward,hl7,ian,mpps,rejection" placeholder:"KIND"`
}

func (f queueFilterFlags) filter() dispatch.Filter {
	filter := f.sendFilterFlags.filter()
	filter.Kind = f.Kind
	return filter
}

type queueListCmd struct {
	queueFilterFlags
	Summary bool `help:"Show all destinations, and no entries. The role operator may see this."`
}

func (c queueListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.Summary {
		return c.summarize(ctx, g, client)
	}
	list, err := client.Queue(ctx, c.filter())
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if printListing(w, list.Listing, len(c.ID) > 0); list.Destinations != nil {
			fmt.Fprintln(w)
			printQueueSummary(w, list.QueueSummary)
		}
		printQueueNotice(w, list.Notice)
	})
}

func (c queueListCmd) summarize(ctx context.Context, g *Globals, client *admin.Client) error {
	if len(c.ID) > 0 || c.Kind+c.To+c.Route+c.Study+c.State != "" {
		return fmt.Errorf("%w: --summary shows all destinations; leave out the filters", term.ErrUsage)
	}
	s, err := client.QueueSummary(ctx)
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) {
		printQueueSummary(w, s)
		printQueueNotice(w, s.Notice)
	})
}

func printQueueSummary(w io.Writer, s admin.QueueSummary) {
	if len(s.Destinations) == 0 {
		fmt.Fprintln(w, "No destination in the queue has waiting or failed entries.")
	} else {
		t, held := newTable(w, "DESTINATION", "KIND", "WAITING", "FAILED", "OLDEST", "PROBLEM"), false
		for _, d := range s.Destinations {
			t.row(d.To, d.Kind, d.Waiting, d.Failed, timeCell(d.Oldest), cmp.Or(d.Problem, d.Error, d.Refusal))
			held = held || d.OnHold
		}
		if t.flush(); held {
			fmt.Fprintln(w, howToRelease)
		}
	}
	if len(s.Others) > 0 {
		fmt.Fprintln(w)
		t := newTable(w, "OTHER QUEUES (READ-ONLY)", "WAITING", "OLDEST", "PROBLEM")
		for _, o := range s.Others {
			t.row(o.What, o.Waiting, timeCell(o.Oldest), o.Error)
		}
		t.flush()
	}
}

func printQueueNotice(w io.Writer, notice string) {
	if notice != "" {
		fmt.Fprintf(w, "\nNote: %s.\n", notice)
	}
}

// timeCell returns a time for a table, or "" if it is not set.
func timeCell(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(time.DateTime)
}

type queueRetryCmd struct {
	queueFilterFlags
	All bool `help:"Retry every failed and waiting entry, and release every destination."`
}

func (c queueRetryCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	changed, err := client.RetryQueue(ctx, admin.SendChange{Filter: c.filter(), All: c.All})
	if err != nil {
		return err
	}
	return g.print(changed, func(w io.Writer) {
		if changed.Entries > 0 {
			fmt.Fprintf(w, "Queued %s again. osteon queue list shows the result.\n", term.NumberOf(changed.Entries, "entry", "entries"))
		} else {
			fmt.Fprintln(w, "There was no entry to retry.")
		}
		printHolds(w, changed)
		printQueueNotice(w, changed.Notice)
	})
}

const howToRelease = "An admin releases a destination with osteon queue retry --to NAME, or all with --all."

// printHolds says what a retry did to the destinations that a restore had put on hold.
func printHolds(w io.Writer, changed admin.SendsChanged) {
	if changed.Released > 0 {
		fmt.Fprintf(w, "Released %s on hold since the restore.\n", term.NumberOf(changed.Released, "destination that was", "destinations that were"))
	}
	if changed.OnHold > 0 {
		fmt.Fprintf(w, "%s on hold since the restore, so nothing is sent there yet.\n%s\n",
			term.NumberOf(changed.OnHold, "destination is still", "destinations are still"), howToRelease)
	}
}

type queueCancelCmd struct {
	queueFilterFlags
	All bool `help:"Cancel every failed and waiting entry."`
}

func (c queueCancelCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	changed, err := client.CancelQueue(ctx, admin.SendChange{Filter: c.filter(), All: c.All})
	if err != nil {
		return err
	}
	return g.print(changed, func(w io.Writer) {
		fmt.Fprintf(w, "Cancelled %s. What has left stays at its destination.\n", term.NumberOf(changed.Entries, "entry", "entries"))
		printQueueNotice(w, changed.Notice)
	})
}
