package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"osteon/node"
)

type worklistCmd struct {
	List   worklistListCmd   `cmd:"" help:"List the scheduled procedure steps."`
	Add    worklistAddCmd    `cmd:"" help:"Add worklist entries from files in DICOM (such as DCMTK's .wl), DICOM JSON or DICOM XML format. An existing entry for the same step is replaced."`
	Fetch  worklistFetchCmd  `cmd:"" help:"Copy the worklist of another system, such as a RIS, once or regularly, so that every node can serve it."`
	Remove worklistRemoveCmd `cmd:"" help:"Remove an entry from the worklist."`
}

type worklistListCmd struct {
	Limit int    `help:"Maximum number of entries to list." default:"100"`
	Date  string `help:"List only steps that start on these dates: YYYYMMDD or YYYYMMDD-YYYYMMDD." placeholder:"DATE"`
	All   bool   `help:"Include completed and discontinued steps."`
}

func (c worklistListCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.Worklist(ctx, c.Limit, c.Date, c.All)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) { printWorklist(w, list) })
}

func printWorklist(w io.Writer, list []node.WorklistLine) {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	defer t.Flush()
	fmt.Fprintln(t, "START\tMODALITY\tSTATION\tACCESSION\tSTATUS\tSTEP\tSTUDY")
	for _, l := range list {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", l.Start, orNone(l.Modality), orNone(l.Station), orNone(l.Accession), orNone(l.Status), l.Step, l.Study)
	}
}

type worklistAddCmd struct {
	Files []string `arg:"" help:"Files with one entry each. Use - for standard input." placeholder:"FILE"`
}

func (c worklistAddCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	var added []node.WorklistLine
	for _, name := range c.Files {
		file, err := readInput(name)
		if err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		line, err := admin.AddWork(ctx, file)
		if err != nil {
			return fmt.Errorf("%s: %w (%d of %d files added)", name, err, len(added), len(c.Files))
		}
		added = append(added, line)
	}
	return g.print(added, func(w io.Writer) { printWorklist(w, added) })
}

func readInput(name string) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(os.Stdin)
	}
	return os.ReadFile(name)
}

type worklistRemoveCmd struct {
	Study string `arg:"" help:"Study Instance UID, as shown by osteon worklist list."`
	Step  string `arg:"" help:"Scheduled Procedure Step ID."`
}

func (c worklistRemoveCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	if err := admin.RemoveWork(ctx, c.Study, c.Step); err != nil {
		return err
	}
	return g.print(map[string]string{"study": c.Study, "step": c.Step, "state": "removed"}, func(w io.Writer) {
		fmt.Fprintf(w, "step %s removed\n", c.Step)
	})
}

type mppsCmd struct {
	List mppsListCmd `cmd:"" help:"List the procedure steps that scanners have reported, latest first."`
	Show mppsShowCmd `cmd:"" help:"Show a performed procedure step as DICOM JSON. The output includes patient data."`
}

type mppsListCmd struct {
	Limit int `help:"Maximum number of entries to list." default:"100"`
}

func (c mppsListCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.PerformedSteps(ctx, c.Limit)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
		defer t.Flush()
		fmt.Fprintln(t, "BEGAN\tSTATUS\tUID\tSTUDIES")
		for _, s := range list {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", s.Began.Local().Format(time.DateTime), orNone(s.Status), s.UID, strings.Join(s.Studies, ","))
		}
	})
}

type mppsShowCmd struct {
	UID string `arg:"" help:"SOP Instance UID of the step, as shown by osteon mpps list."`
}

func (c mppsShowCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	set, err := admin.PerformedStep(ctx, c.UID)
	if err != nil {
		return err
	}
	return g.print(set, func(w io.Writer) {
		var b bytes.Buffer
		if json.Indent(&b, set, "", "  ") == nil {
			fmt.Fprintln(w, b.String())
		}
	})
}
