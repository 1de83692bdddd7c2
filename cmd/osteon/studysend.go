package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dispatch"
	"osteon/node/admin"
)

type studySendCmd struct {
	UID               []string       `arg:"" help:"Study Instance UIDs."`
	To                string         `required:"" help:"AE title of the destination, as shown by osteon ae list. It may be a DICOMweb server." placeholder:"NAME"`
	Deidentify        bool           `help:"De-identify the studies with the basic profile."`
	DeidentifyProfile *string        `help:"De-identify the studies with this profile." placeholder:"NAME"`
	Content           access.Content `help:"What leaves: images, final (with the current final reports), current (all but replaced reports) or all. Default: current." placeholder:"WHAT"`
	NoWait            bool           `help:"Return as soon as the studies are queued."`
}

func (c studySendCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	profile, err := chosenProfile(c.Deidentify, c.DeidentifyProfile)
	if err == nil {
		err = requireContent(ctx, client, c.Content)
	}
	if err != nil {
		return err
	}
	entries, err := client.Send(ctx, admin.SendRequest{Studies: c.UID, To: c.To, Profile: profile, Content: c.Content})
	if err != nil {
		return err
	}
	if !c.NoWait {
		bar, told := new(term.Progress), ""
		entries, err = client.AwaitSends(ctx, entries, func(done, total int, failure string) {
			if failure != "" && failure != told {
				bar.Done()
				told = failure
				fmt.Fprintf(g.stderr, "osteon: warning: %s; the queue retries\n", term.Escape(failure))
			}
			if !bar.Shown() {
				bar = term.NewProgress(g.stderr, "instances", total)
			}
			bar.At(done)
		})
		bar.Done()
	}
	if perr := g.print(entries, func(w io.Writer) { printSends(w, entries, true) }); perr != nil || c.NoWait {
		return perr
	}
	if err != nil {
		return fmt.Errorf("stopped waiting, but the studies stay queued; see osteon queue list: %w", err)
	}
	return outcomeOfSends(entries)
}

func outcomeOfSends(entries []dispatch.Entry) error {
	count, held := map[dispatch.State]int{}, 0
	for _, e := range entries {
		count[e.State]++
		held += e.HeldBack
	}
	if rest := len(entries) - count[dispatch.Sent]; rest > 0 {
		return fmt.Errorf("%w: %s not sent in full, of which %d stay queued; see osteon queue list, and osteon queue retry",
			term.ErrPartly, term.NumberOf(rest, "study was", "studies were"), count[dispatch.Waiting]+count[dispatch.Sending])
	}
	if held > 0 {
		return fmt.Errorf("%w: %s held back", term.ErrPartly, term.NumberOf(held, "object was", "objects were"))
	}
	return nil
}

// printOldCopies adds the questions that lie in the outgoing queue to those of quality control.
func printOldCopies(ctx context.Context, w io.Writer, client *admin.Client) {
	for _, kind := range []string{"forward", "rejection", "send"} {
		list, _ := client.Queue(ctx, dispatch.Filter{Kind: kind, State: dispatch.Failed}) // osteon doctor reports such entries too
		if open := slices.DeleteFunc(list.Entries, func(e dispatch.Listed) bool { return !e.OldCopy }); len(open) > 0 {
			fmt.Fprintf(w, "Another archive keeps its old copy of %s; see osteon queue list --kind %s --state failed\n",
				term.NumberOf(len(open), "corrected study", "corrected studies"), kind)
		}
	}
}
