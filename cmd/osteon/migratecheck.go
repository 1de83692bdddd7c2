package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/migrate/verify"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/textfile"
	"osteon/node/admin"
)

// migrateCheckCmds are the commands of osteon migrate that only examine the old archive.
type migrateCheckCmds struct {
	Inventory migrateInventoryCmd `cmd:"" help:"List what an old archive has, without moving images."`
	Report    migrateReportCmd    `cmd:"" help:"Compare an old archive with the ring, and say whether it may be turned off."`
	Verify    migrateVerifyCmd    `cmd:"" help:"Check the signed summary of a report."`
}

// differencesShown and examplesShown bound what is printed. The CSV and --json have more.
const differencesShown, examplesShown = 50, 5

// checkProgress shows the progress of an inventory or a report on a terminal.
type checkProgress struct {
	g     *Globals
	phase string
	bar   *term.Progress
}

func (p *checkProgress) show(line admin.CheckLine) error {
	if at := line.Progress; at != nil {
		if at.Phase != p.phase {
			p.bar.Done()
			if p.phase = at.Phase; at.Total == 0 {
				p.bar = term.NewCounter(p.g.stderr, at.Phase)
			} else {
				p.bar = term.NewProgress(p.g.stderr, at.Phase, at.Total)
			}
		}
		p.bar.At(at.Done)
	}
	return nil
}

type migrateInventoryCmd struct {
	Title  string `arg:"" help:"AE title of the old archive, as shown by osteon ae list."`
	Issuer string `help:"The issuer that you plan to give its Patient IDs." placeholder:"NAME"`
	Rate   string `help:"Estimate the duration for this many bytes per second, such as 50MB. Default: the migration's limit, or 20MB." placeholder:"SIZE"`
}

func (c migrateInventoryCmd) Run(ctx context.Context, g *Globals, client *admin.Client) (err error) {
	req := admin.InventoryRequest{Issuer: parse.Trim(c.Issuer)}
	if c.Rate != "" {
		if req.Rate, err = parse.Size(strings.TrimSuffix(c.Rate, "/s")); err != nil {
			return fmt.Errorf("%w: --rate: %w", term.ErrUsage, err)
		}
	}
	progress := &checkProgress{g: g, bar: new(term.Progress)}
	inv, err := client.Inventory(ctx, c.Title, req, progress.show)
	if progress.bar.Done(); err != nil {
		return err
	}
	if err := g.print(inv, func(w io.Writer) { printInventory(w, inv) }); err != nil || len(inv.Gaps) == 0 {
		return err
	}
	return fmt.Errorf("%w: %s; %s", term.ErrPartly, gapText(inv.Gaps[0]), raiseLimit)
}

func printInventory(w io.Writer, inv *verify.Inventory) {
	for i, groups := range [][]verify.Group{inv.Years, inv.Modalities} {
		t := newTable(w, []any{"YEAR", "MODALITY"}[i], "STUDIES", "INSTANCES", "ESTIMATED SIZE")
		for _, group := range groups {
			t.row(group.Name, group.Studies, group.Instances, term.Bytes(group.Bytes))
		}
		t.flush()
		fmt.Fprintln(w)
	}
	took := fmt.Sprintf("%.1f hours", float64(inv.Seconds)/3600)
	if inv.Seconds >= 48*3600 {
		took = fmt.Sprintf("%.0f days", float64(inv.Seconds)/(24*3600))
	} else if inv.Seconds < 3600 {
		took = term.NumberOf(int(inv.Seconds+59)/60, "minute", "minutes")
	}
	fmt.Fprintf(w, "Patients: %d. Studies: %d. Instances: %d.\nEstimate: %s, copied in %s.\n%s\n", inv.Patients, inv.Studies, inv.Instances, term.Bytes(inv.Bytes), took, inv.Basis)
	if inv.Uncounted > 0 {
		fmt.Fprintf(w, "The archive gives no number of instances for %s, so that is estimated too.\n", term.NumberOf(inv.Uncounted, "study", "studies"))
	}
	for _, t := range inv.Trouble {
		fmt.Fprintf(w, "\n%s: %d\n  %s\n", t.Kind, t.Count, t.Advice)
		for _, example := range t.Examples[:min(len(t.Examples), examplesShown)] {
			fmt.Fprintf(w, "  - %s\n", term.Escape(example))
		}
	}
}

type migrateReportCmd struct {
	Title   string `arg:"" help:"AE title of the old archive, as shown by osteon ae list."`
	CSV     string `name:"csv" help:"Write every difference to this file. It names patients." placeholder:"FILE"`
	Summary string `help:"Write the signed summary to this file." placeholder:"FILE"`
	Sample  int    `help:"How many instances to retrieve again and compare. Default: 100." placeholder:"N"`
}

func (c migrateReportCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.CSV != "" && filepath.Clean(c.CSV) == filepath.Clean(c.Summary) {
		return fmt.Errorf("%w: --csv and --summary need different files", term.ErrUsage)
	}
	csv, err := beginReportFile(c.CSV)
	if err != nil {
		return err
	}
	defer csv.discard()
	summary, err := beginReportFile(c.Summary)
	if err != nil {
		return err
	}
	defer summary.discard()
	progress, shown := &checkProgress{g: g, bar: new(term.Progress)}, map[bool][]verify.Difference{}
	signed, err := client.MigrationReport(ctx, c.Title, admin.MigrationReportRequest{Sample: c.Sample}, func(line admin.CheckLine) error {
		if d := line.Difference; d != nil && len(shown[d.Blocks]) < differencesShown {
			shown[d.Blocks] = append(shown[d.Blocks], *d)
		}
		_, err := io.WriteString(csv, line.CSV)
		return errors.Join(err, progress.show(line))
	})
	if progress.bar.Done(); err != nil {
		return err
	}
	if err := json.NewEncoder(summary).Encode(signed); err != nil {
		return err
	}
	if err := errors.Join(csv.keep(), summary.keep()); err != nil {
		return err
	}
	err = g.print(signed, func(w io.Writer) {
		list := append(shown[true], shown[false]...)
		list = list[:min(len(list), differencesShown)]
		for _, d := range list {
			fmt.Fprintln(w, term.Escape(d.String()))
		}
		if more := signed.Summary.Differences - len(list); more > 0 {
			fmt.Fprintf(w, "... and %d more; --csv FILE lists all\n", more)
		}
		printSummary(w, signed.Summary)
	})
	if err != nil || signed.Summary.MayTurnOff {
		return err
	}
	return fmt.Errorf("%w: the migration is not complete; resolve the differences, and repeat the report", term.ErrPartly)
}

func printSummary(w io.Writer, s verify.Summary) {
	fmt.Fprintf(w, "At %s the source had %s with %s.\n", s.Began.Format(time.RFC3339), term.NumberOf(s.Studies, "study", "studies"), term.NumberOf(s.Instances, "instance", "instances"))
	fmt.Fprintf(w, "Here: %d. Deleted here: %d. Sealed to survive a site: %d. Retrieved again and compared: %d.\n", s.Here, s.Deleted, s.Sealed, s.Sampled)
	fmt.Fprintln(w, term.Escape(s.Verdict))
}

// A reportFile replaces its file only when it is complete, so a failed run keeps the previous one.
// Without a path it discards what is written.
type reportFile struct {
	io.Writer
	path string
	file *os.File
}

func beginReportFile(path string) (reportFile, error) {
	if path == "" {
		return reportFile{Writer: io.Discard}, nil
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return reportFile{}, fmt.Errorf("%w: %s is not a regular file", term.ErrUsage, path)
	}
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".partial-")
	if err != nil {
		return reportFile{}, fmt.Errorf("%w: cannot write %s: %w", term.ErrUsage, path, errors.Unwrap(err))
	}
	return reportFile{file, path, file}, nil
}

func (o reportFile) keep() error {
	if o.file == nil {
		return nil
	}
	if err := errors.Join(o.file.Sync(), o.file.Close()); err != nil {
		return err
	}
	return os.Rename(o.file.Name(), o.path)
}

func (o reportFile) discard() {
	if o.file != nil {
		o.file.Close()
		os.Remove(o.file.Name())
	}
}

type migrateVerifyCmd struct {
	File string `arg:"" help:"The signed summary, as osteon migrate report --summary wrote it."`
	CSV  string `name:"csv" help:"Also check that this file is the report's CSV." placeholder:"FILE"`
}

func (c migrateVerifyCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	text, err := textfile.ReadFile(c.File, 64<<10)
	if err != nil {
		return fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	var signed verify.Signed
	if err := json.Unmarshal(text, &signed); err != nil {
		return fmt.Errorf("%w: %s is not a signed summary: %w", term.ErrUsage, c.File, err)
	}
	s, err := client.VerifyMigrationReport(ctx, signed)
	if err != nil {
		return err
	}
	if c.CSV != "" {
		file, err := os.Open(c.CSV)
		if err != nil {
			return fmt.Errorf("%w: %w", term.ErrUsage, err)
		}
		defer file.Close()
		sum := sha256.New()
		if _, err := io.Copy(sum, file); err != nil {
			return err
		}
		if hex.EncodeToString(sum.Sum(nil)) != s.CSVDigest {
			return fmt.Errorf("%w: %s belongs to another report, or was changed or saved again", term.ErrUsage, c.CSV)
		}
	}
	return g.print(s, func(w io.Writer) {
		fmt.Fprintf(w, "The signature is valid. Node %s made the report.\n", term.Escape(s.Node))
		printSummary(w, s)
	})
}
