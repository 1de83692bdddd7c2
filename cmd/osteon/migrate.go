package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/migrate"
	"osteon/dicomsvc/migrate/idmap"
	"osteon/dicomsvc/parse"
	"osteon/node/admin"
	"osteon/node/config"
)

type migrateCmd struct {
	Start  migrateStartCmd  `cmd:"" help:"Start copying all studies of an old archive in the background, or change the limits of a running migration."`
	List   migrateListCmd   `cmd:"" help:"List the migrations with their progress and remaining time."`
	Status migrateStatusCmd `cmd:"" help:"Show one migration in full, with the studies that failed and their causes."`
	Pause  migratePauseCmd  `cmd:"" help:"Pause the copying. Studies that somebody opens are still fetched."`
	Resume migrateResumeCmd `cmd:"" help:"Continue after a pause, list the old archive again, and retry the failed studies now."`
	Stop   migrateStopCmd   `cmd:"" help:"End a migration. Copied studies stay, and queries no longer list the others."`
	Checks migrateCheckCmds `embed:""`
}

type migrationSource struct {
	Title string `arg:"" help:"AE title of the old archive, as shown by osteon ae list."`
}

type migrateStartCmd struct {
	migrationSource
	Rate     string `help:"Most data to copy each second, such as 20MB, or none. Default: none." placeholder:"SIZE"`
	Hours    string `help:"Copy only at these times of day, such as 19:00-06:00, or always. Default: always." placeholder:"FROM-TO"`
	Parallel int    `help:"Number of studies to copy at once. Default: 4." placeholder:"N"`
	Issuer   string `help:"Issuer of the old archive's Patient IDs. Default: the issuer in its AE record."`
	Map      string `help:"CSV table with the columns 'old id' and 'new id'. It is applied as corrections, so the original IDs are kept." placeholder:"FILE"`

	SamePerson       []int `help:"Lines of the table that you have checked, such as 12,40. Their patients are merged even if they differ." placeholder:"LINE"`
	AcceptUnverified bool  `help:"Let the table merge patients whose names are unknown, so that they cannot be compared."`
	Redo             bool  `help:"Also apply the rows of the table whose merges were undone."`
	dryRunFlag
}

func (c migrateStartCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	request, err := c.request()
	if err != nil {
		return fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	if c.DryRun {
		return g.previewMigration(ctx, client, request)
	}
	stop := g.watchTable(ctx, client, request)
	s, err := client.StartMigration(ctx, request)
	stop()
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) {
		printMigration(w, s)
		printLeftUndone(w, s.LeftUndone)
		if len(c.SamePerson) > 0 {
			fmt.Fprintln(w, "A study that contradicts its new patient keeps its old ID until you answer its question. Run: osteon qc list")
		}
		fmt.Fprintf(w, "\nThe ring runs the migration in the background. To follow it, run: osteon migrate status %s\n", term.Escape(s.Source))
	})
}

func (c migrateStartCmd) request() (r migrate.Request, err error) {
	r = migrate.Request{Source: c.Title, Issuer: c.Issuer, Parallel: c.Parallel}
	r.Consent = idmap.Consent{SamePerson: c.SamePerson, AcceptUnverified: c.AcceptUnverified, Redo: c.Redo}
	if c.Map == "" && (len(c.SamePerson) > 0 || c.AcceptUnverified || c.Redo) {
		return r, errors.New("--same-person, --accept-unverified and --redo need the table; add --map")
	}
	if c.Hours != "" {
		r.Hours = &c.Hours
	}
	if c.Rate != "" {
		if r.Rate = new(int64); !strings.EqualFold(c.Rate, "none") {
			if *r.Rate, err = parse.Size(strings.TrimSuffix(c.Rate, "/s")); err != nil {
				return r, fmt.Errorf("--rate: %w", err)
			}
		}
	}
	if c.Map != "" {
		// The node decodes the table, because spreadsheets also save it in encodings other than Unicode.
		if r.Mapping, err = readMapping(c.Map); err != nil {
			return r, fmt.Errorf("--map: %w", err)
		}
	}
	return r, nil
}

func readMapping(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	table, err := io.ReadAll(io.LimitReader(file, idmap.BytesMax+1))
	switch {
	case err != nil:
		return nil, err
	case len(table) == 0:
		return nil, fmt.Errorf("%s is empty", path)
	case len(table) > idmap.BytesMax:
		return nil, fmt.Errorf("%s is larger than %s; remove the columns other than the IDs", path, term.Bytes(idmap.BytesMax))
	}
	return table, nil
}

type migrateListCmd struct{}

func (migrateListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Migrations(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "No migration is running. To begin one, run: osteon migrate start AE")
			return
		}
		t := newTable(w, "SOURCE", "STATE", "STUDIES", "COPIED", "FAILED", "DATA", "REMAINING", "NOTE")
		defer t.flush()
		for _, s := range list {
			t.row(s.Source, s.State, s.Studies, s.Copied, s.Failed, term.Bytes(s.Bytes), migrationRemaining(s), s.Why)
		}
	})
}

func migrationRemaining(s migrate.Status) string {
	switch left := time.Duration(s.RemainingSeconds) * time.Second; {
	case left >= 48*time.Hour:
		return fmt.Sprintf("about %.0f days", left.Hours()/24)
	case left >= 2*time.Hour:
		return fmt.Sprintf("about %.0f hours", left.Hours())
	case left >= 2*time.Minute:
		return fmt.Sprintf("about %.0f minutes", left.Minutes())
	case left > 0:
		return "under 2 minutes"
	case s.Waiting > 0 && (s.State == migrate.Copying || s.State == migrate.Listing):
		return "not known yet"
	}
	return ""
}

func printMigration(w io.Writer, s migrate.Status) {
	unless := func(isZero bool, text string) string {
		if isZero {
			return ""
		}
		return text
	}
	printFilled(w, [][2]string{
		{"source", s.Source}, {"state", s.State}, {"note", s.Why},
		{"stalled since", unless(s.StalledSince.IsZero(), s.StalledSince.Local().Format(time.DateTime))},
		{"studies", unless(s.Studies == 0 && s.Listed.IsZero(), fmt.Sprintf("%d of %d copied, %d waiting, %d failed", s.Copied, s.Studies, s.Waiting, s.Failed))},
		{"instances", unless(s.Instances == 0, fmt.Sprintf("%d of %d copied%s (%s)", s.CopiedInstances, s.Instances,
			unless(s.Failed == 0, ", not counting those of failed studies"), term.Bytes(s.Bytes)))},
		{"speed", unless(s.Speed == 0, term.Bytes(s.Speed)+"/s")}, {"remaining", migrationRemaining(s)},
		{"last listed", unless(s.Listed.IsZero(), s.Listed.Local().Format(time.DateTime))},
		{"rate limit", cmp.Or(unless(s.Rate == 0, term.Bytes(s.Rate)+"/s"), "none")},
		{"hours", cmp.Or(strings.TrimSpace(s.Hours+" "+s.Zone), "always")},
		{"at once", term.NumberOf(s.Parallel, "study", "studies")},
		{"runs at site", string(s.Site)},
		{"issuer", s.Issuer}, {"ID mappings", unless(s.Mappings == 0, fmt.Sprint(s.Mappings))},
		{"started", s.Started.Local().Format(time.DateTime) + unless(s.StartedBy == "", " by "+s.StartedBy)},
	})
	for _, gap := range s.Gaps {
		fmt.Fprintln(w, "warning:", gapText(gap))
	}
}

type migrateStatusCmd struct{ migrationSource }

// migrationFailuresShown is how many failed studies the text form of migrate status lists.
const migrationFailuresShown = 20

func (c migrateStatusCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	s, err := c.status(ctx, client)
	if err != nil {
		return err
	}
	failures := []migrate.Failure{}
	if s.Failed > 0 {
		// A role that may only observe still gets the progress.
		if failures, err = client.MigrationFailures(ctx, c.Title); err != nil {
			defer fmt.Fprintln(escapingWriter{g.stderr}, "osteon: warning: the failed studies cannot be listed:", err)
		}
	}
	return g.print(struct {
		migrate.Status
		Failures []migrate.Failure `json:"failures"`
	}{s, failures}, func(w io.Writer) {
		printMigration(w, s)
		if len(failures) == 0 {
			return
		}
		fmt.Fprintln(w)
		t := newTable(w, "FAILED STUDY", "TRIES", "CAUSE")
		for _, f := range failures[:min(len(failures), migrationFailuresShown)] {
			t.row(f.Study, f.Tries, f.Why)
		}
		t.flush()
		if len(failures) > migrationFailuresShown {
			fmt.Fprintf(w, "These are the first %d. Add --json for more.\n", migrationFailuresShown)
		}
	})
}

func (c migrationSource) status(ctx context.Context, client *admin.Client) (migrate.Status, error) {
	list, err := client.Migrations(ctx)
	if err != nil {
		return migrate.Status{}, err
	}
	i := slices.IndexFunc(list, func(s migrate.Status) bool { return s.Source == c.Title })
	if i < 0 {
		return migrate.Status{}, fmt.Errorf("%w: there is no migration from %.20q; osteon migrate list shows all", config.ErrNotFound, c.Title)
	}
	return list[i], nil
}

// change applies a change to the migration and confirms it.
func (c migrationSource) change(ctx context.Context, g *Globals, apply func(context.Context, string) error, done, effect string) error {
	if err := apply(ctx, c.Title); err != nil {
		return err
	}
	return g.print(map[string]string{done: c.Title}, func(w io.Writer) {
		fmt.Fprintf(w, "The migration from %s is %s. %s\n", term.Escape(c.Title), done, effect)
	})
}

type migratePauseCmd struct{ migrationSource }

func (c migratePauseCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	return c.change(ctx, g, client.PauseMigration, "paused", "Studies that somebody opens are still fetched.")
}

type migrateResumeCmd struct{ migrationSource }

func (c migrateResumeCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	return c.change(ctx, g, client.ResumeMigration, "resumed", "It lists the old archive again and retries the failed studies.")
}

type migrateStopCmd struct{ migrationSource }

func (c migrateStopCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	return c.change(ctx, g, client.StopMigration, "stopped", "The copied studies stay, and queries no longer list the others.")
}
