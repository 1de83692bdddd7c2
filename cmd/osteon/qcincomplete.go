package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/curate"
	"osteon/node/admin"
)

type incompleteCmd struct {
	List   incompleteListCmd   `cmd:"" help:"List the studies that lack announced images, and the excused devices."`
	Accept incompleteAcceptCmd `cmd:"" help:"Accept studies as complete without the images that they lack now."`
	Excuse incompleteExcuseCmd `cmd:"" help:"Say that a device announces images which it never sends. This also accepts its incomplete studies."`
}

type incompleteListCmd struct {
	Device string `help:"Only the studies that lack images which this AE announced." placeholder:"TITLE"`
}

func (c incompleteListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.IncompleteStudies(ctx, c.Device)
	if err != nil {
		return err
	}
	excused, err := client.ExcusedDevices(ctx)
	if err != nil {
		return err
	}
	return g.print(map[string]any{"studies": list, "excused": excused}, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "No study lacks announced images.")
		} else {
			t := newTable(w, "STUDY", "DATE", "PATIENT", "MISSING", "ANNOUNCED BY")
			for _, s := range list {
				t.row(s.Summary.Study, cmp.Or(s.Summary.Date, "-"), cmp.Or(s.Summary.Patient, "-"), strconv.Itoa(s.Missing),
					cmp.Or(strings.Join(s.Devices, ", "), "-"))
			}
			t.flush()
		}
		if len(excused) > 0 {
			fmt.Fprintln(w, "Excused devices:", oneLine(strings.Join(excused, ", ")))
		}
	})
}

type incompleteAcceptCmd struct {
	UID    []string `arg:"" optional:"" help:"Study Instance UIDs."`
	All    bool     `help:"Accept all studies that osteon qc incomplete list shows, even those that are still arriving."`
	Device string   `help:"With --all, only the studies that lack images which this AE announced." placeholder:"TITLE"`
	Reason string   `help:"Reason to record. Do not include patient details." placeholder:"WHY"`
}

func (c incompleteAcceptCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if c.All == (len(c.UID) > 0) || c.Device != "" && !c.All {
		return fmt.Errorf("%w: give either Study Instance UIDs or --all; --device needs --all", term.ErrUsage)
	}
	if c.All {
		list, err := client.IncompleteStudies(ctx, c.Device)
		if err != nil {
			return err
		}
		for _, s := range list {
			c.UID = append(c.UID, s.Summary.Study)
		}
	}
	var total curate.Accepted
	for some := range slices.Chunk(c.UID, curate.AcceptMax) {
		done, err := client.WithReason(c.Reason).AcceptStudies(ctx, some)
		if err != nil {
			return err
		}
		total.Studies, total.Images = total.Studies+done.Studies, total.Images+done.Images
	}
	return g.print(total, func(w io.Writer) { printAccepted(w, total) })
}

func printAccepted(w io.Writer, a curate.Accepted) {
	if a.Studies == 0 {
		fmt.Fprintln(w, "No study was changed, because none lacked such images.")
		return
	}
	fmt.Fprintf(w, "Studies accepted: %d. Images no longer expected: %d.\n", a.Studies, a.Images)
}

type incompleteExcuseCmd struct {
	Title  string `arg:"" help:"AE title of the device, as osteon qc incomplete list shows it."`
	End    bool   `help:"Count the device's announcements again. Accepted studies stay accepted."`
	Reason string `help:"Reason to record. Do not include patient details." placeholder:"WHY"`
}

func (c incompleteExcuseCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	done, err := client.WithReason(c.Reason).ExcuseDevice(ctx, admin.Excuse{Device: c.Title, Excused: !c.End})
	if err != nil {
		return err
	}
	return g.print(done, func(w io.Writer) {
		if c.End {
			fmt.Fprintf(w, "The announcements of %s count.\n", c.Title)
			return
		}
		fmt.Fprintf(w, "The announcements of %s no longer count.\n", c.Title)
		printAccepted(w, done)
	})
}
