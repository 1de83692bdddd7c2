package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/audit/inquiry"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/member"
)

const heldByRestore = "Nothing is deleted, moved, resealed or forwarded, and Storage Commitment waits, until you run osteon restore finish."

const heldByRehearsal = "This is a rehearsal, which only reads the off-ring copy. To end it, stop its nodes."

func (c restoreBeginCmd) request() (r node.RestoreRequest, err error) {
	r = node.RestoreRequest{NodeName: parse.Trim(c.Name), From: c.Backup, Rehearsal: c.Rehearsal}
	switch {
	case c.Identity == "":
		return r, fmt.Errorf("%w: --in-place needs --identity with the recovery key", term.ErrUsage)
	case c.Survive+c.SaveRecoveryKey+c.RecoveryPublicKey+c.PassphraseFile != "":
		return r, fmt.Errorf("%w: --in-place keeps the ring's settings and keys; leave out --survive, --save-recovery-key, --recovery-public-key and --passphrase-file", term.ErrUsage)
	}
	if r.Site, err = parse.Site(place.SiteID(c.Site)); err != nil {
		return r, fmt.Errorf("%w: --site: %w", term.ErrUsage, err)
	}
	if c.At != "" {
		if r.At, err = inquiry.ParseTime(c.At, time.Now()); err != nil {
			return r, fmt.Errorf("%w: --at: %w", term.ErrUsage, err)
		}
		if r.At.After(time.Now()) {
			return r, fmt.Errorf("%w: --at: %s lies in the future; check the time zone", term.ErrUsage, r.At.Format(time.RFC3339))
		}
	}
	r.Identity, err = c.identities()
	return r, err
}

func (c restoreBeginCmd) inPlace(ctx context.Context, g *Globals) error {
	cfg, err := g.loadValid(c.listenFlags)
	if err != nil || c.done(g, cfg) {
		return err
	}
	req, err := c.request()
	if err != nil {
		return err
	}
	if err := g.prepareDir(cfg); err != nil {
		return err
	}
	r, err := node.RestoreInPlace(ctx, cfg, config.Env{}, req)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "Restored ring %s as of %s, with %d entries of the audit log.\nBackup: %s\n", r.Ring, r.Backup.Local().Format(time.DateTime), r.AuditEntries, r.From)
		fmt.Fprintf(w, "This is node %s at site %s.\nRoot key: %s\n  %s\n", r.Name, r.Site, r.RootKey, member.NoteOnRootKey(cfg))
		for _, note := range r.Notes {
			fmt.Fprintln(w, "Note:", note)
		}
		serve, at := g.next(c.listenFlags)
		held := heldByRestore
		if c.Rehearsal {
			held = heldByRehearsal
		}
		fmt.Fprintf(w, "%s\nNext: %s\n", held, serve)
		if len(r.Others) > 0 {
			fmt.Fprintf(w, "Then bring back %s. For each, run osteon token create%s here, and osteon join TOKEN --adopt there.\n", strings.Join(r.Others, ", "), at)
		}
	})
}

type restoreStatusCmd struct{}

func (restoreStatusCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.RestoreStatus(ctx)
	if err == nil {
		err = g.print(r, func(w io.Writer) { printRestoreReport(w, r) })
	}
	if err == nil && r.Restoring && (r.Counted.IsZero() || len(r.Problems) > 0) {
		return fmt.Errorf("%w: the restore is not complete", term.ErrPartly)
	}
	return err
}

type restoreFinishCmd struct {
	Force bool `help:"End the restore although osteon restore status lists problems. It still waits for a failed survey, and for packs in the off-ring copy that the catalog cannot take in yet."`
}

func (c restoreFinishCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.FinishRestore(ctx, c.Force)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printRestoreReport(w, r) })
}

func printRestoreReport(w io.Writer, r node.RestoreReport) {
	if r.Began.IsZero() {
		fmt.Fprintln(w, "No restore is under way.")
		return
	}
	if !r.Backup.IsZero() {
		fmt.Fprintf(w, "backup    of %s\n", r.Backup.Local().Format(time.DateTime))
	}
	fmt.Fprintf(w, "back      %s\n", strings.Join(r.Back, ", "))
	if len(r.Absent) > 0 {
		fmt.Fprintf(w, "absent    %s; use osteon join --adopt there, or osteon node remove NAME --force if its disks are gone\n", strings.Join(r.Absent, ", "))
	}
	if r.Counted.IsZero() {
		fmt.Fprintln(w, "The survey of the disks is still running. Studies can be read meanwhile.")
		return
	}
	fmt.Fprintf(w, "packs     %d, counted at %s\n", r.Packs, r.Counted.Local().Format(time.DateTime))
	if r.OnlyInCopy > 0 {
		fmt.Fprintf(w, "in copy   %d packs are only in the off-ring copy; repair brings them back, also after the restore has ended\n", r.OnlyInCopy)
	}
	for _, uid := range r.Lost {
		fmt.Fprintln(w, "missing  ", uid)
	}
	for _, problem := range r.Problems {
		fmt.Fprintln(w, "problem  ", problem)
	}
	switch {
	case !r.Restoring:
		fmt.Fprintln(w, "The restore has ended. If an attacker was on a node, now run: osteon key rotate --reason WHY")
	case r.Rehearsal:
		fmt.Fprintln(w, heldByRehearsal)
	case len(r.Problems) == 0:
		fmt.Fprintln(w, "Every study in the catalog has its shards or journal copies.", heldByRestore)
	}
}
