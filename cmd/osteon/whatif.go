package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/parse"
	"osteon/node/safety"
)

type whatifCmd struct {
	Down []string `help:"Parts to assume down, separated by commas: site=NAME, node=NAME, disk=ID or disk=PATH (see osteon disk list)." required:"" placeholder:"site=B,node=X"`
}

func (c whatifCmd) Run(ctx context.Context, g *Globals) error {
	down, err := parseDown(c.Down, "site", "node", "disk")
	if err != nil {
		return err
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	r, err := client.WhatIf(ctx, down["site"], down["node"], down["disk"])
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printWhatIf(w, r) })
}

// parseDown reads words such as site=NAME, of some kinds, into the names of each.
func parseDown(words []string, kinds ...string) (map[string][]string, error) {
	down := map[string][]string{}
	for _, word := range words {
		kind, name, _ := strings.Cut(word, "=")
		kind, name = strings.ToLower(parse.Trim(kind)), parse.Trim(name)
		if name == "" || !slices.Contains(kinds, kind) {
			return nil, fmt.Errorf("%w: cannot read %q; write %s=NAME", term.ErrUsage, word, strings.Join(kinds, "=NAME or "))
		}
		down[kind] = append(down[kind], name)
	}
	return down, nil
}

// storesPhrase says how instances are acknowledged, by the word of a WhatIfReport.
var storesPhrase = map[string]string{
	"two-sites": "acknowledged on two sites",
	"spooled":   "acknowledged with both copies at one site",
	"single":    "acknowledged with a single copy",
	"refused":   "refused",
}

func printWhatIf(w io.Writer, r safety.WhatIfReport) {
	fmt.Fprintf(w, "without     %s\n", strings.Join(r.Away, ", "))
	if len(r.DownAlready) > 0 {
		fmt.Fprintf(w, "down now    %s\n", strings.Join(r.DownAlready, ", "))
	}
	fmt.Fprintf(w, "readable    %d studies, %d instances, %s\n", r.Readable.Studies, r.Readable.Instances, term.Bytes(r.Readable.Bytes))
	if r.Unreadable.Instances > 0 {
		fmt.Fprintf(w, "unreadable  %d studies, %d instances, %s until nodes are back\n", r.Unreadable.Studies, r.Unreadable.Instances, term.Bytes(r.Unreadable.Bytes))
		for _, s := range r.UnreadableStudies {
			fmt.Fprintf(w, "            %s\n", s)
		}
	}
	fmt.Fprintf(w, "stores      %s\n", storesPhrase[r.Stores])
	if room := r.Room; room != nil {
		fmt.Fprintf(w, "room        %s of new studies after repair", term.Bytes(room.Bytes))
		if room.Days != nil {
			fmt.Fprintf(w, ": %.1f days at %s a day", *room.Days, term.Bytes(room.BytesPerDay))
		}
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "commitment  %s\n", choose(r.Commits, "succeeds", "waits until nodes are back"))
	fmt.Fprintf(w, "quorum      %s\n", choose(r.Quorum, "kept", "lost: studies are not sealed and settings cannot change"))
	fmt.Fprintln(w, "\nDuring that outage:")
	printSurvival(w, r.Survives)
	for i, step := range r.First {
		if i == 0 {
			fmt.Fprintln(w, "\nBefore the outage:")
		}
		fmt.Fprintf(w, "%d. %s\n", i+1, step)
	}
}

func choose(yes bool, a, b string) string {
	if yes {
		return a
	}
	return b
}
