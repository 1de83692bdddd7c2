package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/dicom"
	"osteon/node/admin"
	"osteon/node/config"
)

type worklistCmd struct {
	List   worklistListCmd   `cmd:"" help:"List the scheduled procedure steps."`
	Add    worklistAddCmd    `cmd:"" help:"Add worklist entries from files in DICOM (such as DCMTK's .wl), DICOM JSON or DICOM XML format. An existing entry for the same step is replaced."`
	Fetch  worklistFetchCmd  `cmd:"" help:"Copy the worklist of another system, such as a RIS, once or regularly, so that every node can serve it."`
	Finish worklistFinishCmd `cmd:"" help:"Show or set what takes an entry off the worklist."`
	Remove worklistRemoveCmd `cmd:"" help:"Remove an entry from the worklist."`
}

type worklistListCmd struct {
	Limit int    `help:"Maximum number of entries to list." default:"100"`
	Date  string `help:"List only steps that start on this day or in this range of days, such as 2026-12-27 or 20261201-20261231." placeholder:"DATE"`
	All   bool   `help:"Include completed and discontinued steps."`
}

func (c worklistListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, more, err := listUpTo(c.Limit, func(limit int) ([]admin.WorklistLine, error) { return client.Worklist(ctx, limit, c.Date, c.All) })
	if err != nil {
		return err
	}
	if more {
		defer g.noteCut(c.Limit)
	}
	return g.print(list, func(w io.Writer) { printWorklist(w, list) })
}

// listUpTo returns up to limit entries, and whether there are more. At the largest limit that the
// node accepts, a full list counts as cut.
func listUpTo[T any](limit int, list func(limit int) ([]T, error)) (entries []T, more bool, err error) {
	if entries, err = list(limit); err != nil || len(entries) < limit {
		return entries, false, err
	}
	longer, err := list(limit + 1)
	if errors.Is(err, config.ErrUsage) {
		return entries, true, nil
	}
	return entries, len(longer) > limit, err
}

func printWorklist(w io.Writer, list []admin.WorklistLine) {
	t := newTable(w, "START", "MODALITY", "STATION", "ACCESSION", "STATUS", "STEP", "STUDY")
	defer t.flush()
	for _, l := range list {
		t.row(l.Start, orNone(l.Modality), orNone(l.Station), orNone(l.Accession), orNone(l.Status), l.Step, l.Study)
	}
}

type worklistAddCmd struct {
	Files []string `arg:"" help:"Files with one entry each, or with a JSON array of entries. Use - for standard input." placeholder:"FILE"`
}

func (c worklistAddCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	var added []admin.WorklistLine
	for done, name := range c.Files {
		entries, err := readWorkEntries(name)
		if err != nil {
			return fmt.Errorf("%w: %s: %w (%d of %d files added)", term.ErrUsage, name, err, done, len(c.Files))
		}
		for i, entry := range entries {
			line, err := client.AddWork(ctx, entry)
			if err != nil && len(entries) > 1 {
				err = fmt.Errorf("entry %d of %d: %w; the entries before it were added", i+1, len(entries), err)
			}
			if err != nil {
				return fmt.Errorf("%s: %w (%d of %d files added)", name, err, done, len(c.Files))
			}
			added = append(added, line)
		}
	}
	return g.print(added, func(w io.Writer) { printWorklist(w, added) })
}

// workFileMiBMax bounds a file with many worklist entries.
const workFileMiBMax = 64

// readWorkEntries returns the entries of a file, or of standard input for "-". Only a JSON array
// holds more than one.
func readWorkEntries(name string) (entries [][]byte, err error) {
	in := os.Stdin
	if name != "-" {
		if in, err = os.Open(name); err != nil {
			return nil, err
		}
		defer in.Close()
	}
	file, err := io.ReadAll(io.LimitReader(in, workFileMiBMax<<20+1))
	switch {
	case err != nil:
		return nil, err
	case len(file) > workFileMiBMax<<20:
		return nil, fmt.Errorf("the file is too large: the limit is %d MiB", workFileMiBMax)
	case dicom.TextForm(file) != "json":
		return [][]byte{file}, nil
	}
	err = dicom.SplitJSON(file, func(entry []byte) { entries = append(entries, entry) })
	if err == nil && len(entries) == 0 {
		err = errors.New("the JSON array holds no entry")
	}
	return entries, err
}

type worklistRemoveCmd struct {
	Study string `arg:"" help:"Study Instance UID, as shown by osteon worklist list."`
	Step  string `arg:"" help:"Scheduled Procedure Step ID."`
}

func (c worklistRemoveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if err := client.RemoveWork(ctx, c.Study, c.Step); err != nil {
		return err
	}
	return g.print(map[string]string{"study": c.Study, "step": c.Step, "state": "removed"}, func(w io.Writer) {
		fmt.Fprintf(w, "step %s removed\n", c.Step)
	})
}

type worklistFinishCmd struct {
	By string `arg:"" optional:"" help:"images (the default): an entry also leaves when its images have arrived. mpps: only a performed step or its order ends it." values:"images,mpps"`
}

func (c worklistFinishCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	f, err := client.FinishWorklist(ctx, c.By)
	if err != nil {
		return err
	}
	return g.print(f, func(w io.Writer) {
		if f.By == "mpps" {
			fmt.Fprintln(w, "an entry stays on the worklist until MPPS or its order ends it")
		} else {
			fmt.Fprintln(w, "an entry leaves the worklist when its images have arrived, also without MPPS")
		}
	})
}
