package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/refusal"
	"osteon/node/admin"
)

type aeShowCmd struct {
	Title string `arg:"" help:"AE title of the device, as shown by osteon ae list."`
}

// shownCallsMax bounds the calls and the refusals of ae show.
const shownCallsMax = 20

// A shownAE is a device with its recent history, the latest first.
type shownAE struct {
	admin.ListedAE
	Refusals []refusal.Event `json:"refusals,omitempty"`
	Calls    []audit.Record  `json:"calls,omitempty"`
	// Missing says which part of the history could not be read, and why.
	Missing []string `json:"missing,omitempty"`
}

func (c aeShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	ae, err := client.AE(ctx, c.Title)
	if err != nil {
		return err
	}
	shown := shownAE{ListedAE: ae}
	log, err := client.AELog(ctx, 0, ae.Title)
	if err != nil {
		shown.Missing = append(shown.Missing, "refusals: "+err.Error())
	}
	for _, other := range log.Others {
		if other.Error != "" {
			shown.Missing = append(shown.Missing, "refusals at "+other.Node+": "+other.Error)
		}
	}
	slices.Reverse(log.Events)
	shown.Refusals = log.Events[:min(len(log.Events), shownCallsMax)]
	read := 0
	err = client.EachAuditRecord(ctx, url.Values{"user": {ae.Title}}, func(r audit.Record) error {
		if admin.IsCallOf(ae.Title, r) {
			shown.Calls = append(shown.Calls, r)
		}
		if read++; len(shown.Calls) == shownCallsMax || read == 10*shownCallsMax {
			return io.EOF
		}
		return nil
	})
	if err != nil && !errors.Is(err, io.EOF) {
		shown.Missing = append(shown.Missing, "calls, which come from the audit log: "+err.Error())
	}
	return g.print(shown, shown.print)
}

func heardText(ae admin.ListedAE) string {
	if ae.LastHeard.IsZero() {
		return "never"
	}
	return ae.LastHeard.Local().Format(time.DateTime)
}

func (s shownAE) print(w io.Writer) {
	printAE(w, s.ListedAE)
	fmt.Fprintf(w, "\nlast heard: %s\n", heardText(s.ListedAE))
	if len(s.Calls) > 0 {
		t := newTable(w, "TIME", "NODE", "CALL", "TIMES", "INSTANCES", "RESULT", "ABOUT")
		for _, r := range s.Calls {
			t.row(r.Last.Local().Format(time.DateTime), r.Node, cmp.Or(r.Operation, r.Action), r.Requests, r.Instances, r.Outcome, r.Object)
		}
		t.flush()
	}
	if len(s.Refusals) > 0 {
		fmt.Fprintln(w, "\nrefused:")
	}
	for _, e := range s.Refusals {
		printRefusal(w, e)
	}
	for _, text := range s.Missing {
		fmt.Fprintln(w, "not shown:", term.Escape(text))
	}
}
