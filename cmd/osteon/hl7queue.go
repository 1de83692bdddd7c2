package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/hl7/outbox"
	"osteon/node/admin"
)

type hl7QueueCmd struct {
	Retry string `help:"Send this receiver's refused and waiting messages now." placeholder:"NAME"`
}

func (c hl7QueueCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.Retry != "" {
		r, err := client.RetryHL7Queue(ctx, c.Retry)
		if err != nil {
			return err
		}
		return g.print(r, func(w io.Writer) {
			fmt.Fprintf(w, "Queued %s again. osteon hl7 queue shows the result.\n", term.NumberOf(r.Queued, "refused message", "refused messages"))
		})
	}
	queues, err := client.HL7Queues(ctx)
	if err != nil {
		return err
	}
	return g.print(queues, func(w io.Writer) { printHL7Queues(w, queues) })
}

func printHL7Queues(w io.Writer, queues []outbox.Queue) {
	if len(queues) == 0 {
		fmt.Fprintln(w, "No system receives HL7 messages. Give a sender --address and --notify with osteon hl7 sender set.")
		return
	}
	t := newTable(w, "RECEIVER", "ADDRESS", "NOTIFY", "SENT", "WAITING", "REFUSED", "FAILURE")
	for _, q := range queues {
		t.row(q.Receiver, q.Address, strings.Join(q.Notify, ","), fmt.Sprint(q.Sent), fmt.Sprint(q.Waiting), fmt.Sprint(q.Refused), q.Failure)
	}
	t.flush()
	for _, q := range queues {
		if len(q.Refusals) == 0 {
			continue
		}
		fmt.Fprintln(w)
		t := newTable(w, "REFUSED BY", "CONTROL ID", "KIND", "STUDY", "REASON")
		for _, r := range q.Refusals {
			t.row(q.Receiver, r.ControlID, r.Kind, r.Study, r.Reason)
		}
		t.flush()
	}
}
