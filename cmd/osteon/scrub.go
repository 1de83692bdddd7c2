package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/repair"
	"osteon/node/admin"
)

type scrubCmd struct {
	Status scrubStatusCmd `cmd:"" help:"Show the progress of this node's scrub and the damage that it found."`
	Now    scrubNowCmd    `cmd:"" help:"Check all data on this node now and repair any damage. Normally this work is spread over 30 days (scrub.every)."`
}

type scrubStatusCmd struct{}

func (scrubStatusCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	s, err := client.Scrubbed(ctx)
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) { printScrub(w, s) })
}

type scrubNowCmd struct {
	Wait bool `help:"Wait until the scrub ends. Exits with code 5 if damage remains."`
}

// scrubPoll is how often a command that waits asks the node.
const scrubPoll = 500 * time.Millisecond

func (c scrubNowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	s, err := client.Scrub(ctx)
	for c.Wait && err == nil && s.Running {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(scrubPoll):
		}
		s, err = client.Scrubbed(ctx)
	}
	if err != nil {
		return err
	}
	if err := g.print(s, func(w io.Writer) { printScrub(w, s) }); err != nil {
		return err
	}
	if c.Wait && s.Waiting > 0 {
		return fmt.Errorf("%w: %d damaged shards are not repaired yet: %s", term.ErrPartly, s.Waiting, s.Why)
	}
	return nil
}

func printScrub(w io.Writer, s repair.ScrubStatus) {
	pace := "spread over the period set in scrub.every"
	if s.Running {
		pace = "without a pause"
	}
	fmt.Fprintf(w, "round       %d since %s, %d %% done, %s\n", s.Round, s.Started.Local().Format(time.DateTime), s.Percent, pace)
	fmt.Fprintf(w, "shards      %d read in this round, %d of them damaged or missing\n", s.Checked, s.Bad)
	fmt.Fprintf(w, "oldest      every shard was written or read since %s\n", s.Oldest.Local().Format(time.DateTime))
	if s.Waiting > 0 {
		fmt.Fprintf(w, "damaged     %d shards are not repaired yet; the node keeps trying: %s\n", s.Waiting, s.Why)
	}
	if s.Quarantined > 0 {
		fmt.Fprintf(w, "quarantine  %d shards that the ring does not know, %d bytes; deleted after quarantine.keep\n", s.Quarantined, s.QuarantinedBytes)
	}
}
