package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/member"
	"osteon/node/safety"
)

type diskCmd struct {
	List   diskListCmd   `cmd:"" help:"List this node's disks with their state, free space, shards, errors and drives."`
	Add    diskAddCmd    `cmd:"" help:"Add a disk to this node without a restart, or return a retiring or failed disk to service."`
	Retire diskRetireCmd `cmd:"" help:"Move all data off a disk so that it can be removed, or give up a lost disk. To cancel, run osteon disk add."`
	Locate diskLocateCmd `cmd:"" help:"Show where a disk is plugged in, and optionally blink its light."`
}

type diskListCmd struct{}

func (diskListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Disks(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) { printDisks(w, list) })
}

func printDisks(w io.Writer, list []disks.DiskReport) {
	t := newTable(w, "PATH", "DISK", "STATE", "SHARDS", "HOLD", "FREE", "OF", "ERRORS", "DRIVES")
	for _, d := range list {
		state := d.State
		if d.First {
			state += ", with journal and catalog"
		}
		if d.Gone {
			state += ", until it returns"
		}
		var drives []string
		for _, v := range d.Devices {
			drives = append(drives, strings.Join(strings.Fields(v.Name+" "+v.Model+" "+v.Serial), " "))
		}
		t.row(d.Path, d.Disk, state, d.Holds.Shards, term.Bytes(d.Holds.Bytes), term.Bytes(d.Free), term.Bytes(d.Total),
			d.Errors, orNone(strings.Join(drives, ", ")))
	}
	t.flush()
	for _, d := range list {
		if d.Why != "" {
			fmt.Fprintf(w, "%-9s %s: %s\n", d.State, d.Path, d.Why)
		}
	}
}

type diskAddCmd struct {
	Path           string `arg:"" help:"Mount point of the disk: an empty directory that belongs to the node's user." placeholder:"DIR"`
	SameFileSystem bool   `help:"Add the directory even if it shares a file system with another disk or with the operating system."`
	DryRun         bool   `help:"Only check whether the disk can be added."`
}

func (c diskAddCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	path, err := filepath.Abs(c.Path)
	if err != nil {
		return err
	}
	r, err := client.AddDisk(ctx, disks.DiskRequest{Path: path, SameFileSystem: c.SameFileSystem, DutyRequest: safety.DutyRequest{DryRun: c.DryRun}})
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		switch {
		case r.Done:
			fmt.Fprintf(w, "disk %s at %s: %s; new shards go there from now on\n", r.Disk, r.Path, r.State)
		case c.DryRun:
			fmt.Fprintf(w, "%s can be added\n", r.Path)
		default:
			fmt.Fprintf(w, "disk %s at %s: %s already\n", r.Disk, r.Path, r.State)
		}
	})
}

type diskRetireCmd struct {
	Disk string `arg:"" help:"Path or ID of the disk, as shown by osteon disk list." placeholder:"DIR"`
	Lost bool   `help:"The disk is dead or missing: rebuild its data from other disks now. This also works while the node is stopped."`
	Why  string `help:"Reason to record. Do not include patient details." placeholder:"TEXT"`
	forceFlag
	DryRun bool `help:"Show the effect without changing anything."`
}

func (c diskRetireCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	disk, err := diskName(c.Disk)
	if err != nil {
		return err
	}
	req := disks.DiskRequest{Disk: disk, Lost: c.Lost, DutyRequest: safety.DutyRequest{Why: c.Why, Force: c.Force, DryRun: c.DryRun}}
	if c.Lost && g.URL == "" {
		cfg, _, err := g.load(listenFlags{})
		if err != nil {
			return err
		}
		if err := actAsOwner(cfg.Dir); err != nil {
			return err
		}
		r, err := disks.LoseDisk(cfg, config.Env{}, req)
		if !errors.Is(err, disks.ErrServed) {
			if err != nil {
				return err
			}
			return g.print(r, func(w io.Writer) {
				fmt.Fprintf(w, "disk %s at %s: %s\nnext      osteon serve: the node starts without the disk, and the ring rebuilds its data\n", r.Disk, r.Path, r.State)
			})
		}
	}
	r, err := client.RetireDisk(ctx, req)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "disk %s at %s: %s\n", r.Disk, r.Path, r.State)
		printPreflight(w, r.Preflight, "AFTER")
		for _, s := range r.Stops {
			fmt.Fprintf(w, "stops     %s\n", s)
		}
		if r.Done {
			fmt.Fprintf(w, "next      osteon job list shows how far it is; when disk list says retired, the disk may be taken out. Until then osteon disk add %s takes it back\n", r.Path)
		}
	})
}

// diskName returns what the node knows a disk by: its ID, or the whole path.
func diskName(word string) (string, error) {
	var id place.DiskID
	if id.UnmarshalText([]byte(word)) == nil {
		return id.String(), nil
	}
	return filepath.Abs(word)
}

type diskLocateCmd struct {
	Disk  string        `arg:"" help:"Path or ID of the disk, as shown by osteon disk list." placeholder:"DIR"`
	Blink time.Duration `help:"Blink the drive's light for this long. Uses ledctl if it is installed and permitted; otherwise writes to the disk in bursts." placeholder:"30s"`
}

func (c diskLocateCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Disks(ctx)
	if err != nil {
		return err
	}
	name, err := diskName(c.Disk)
	if err != nil {
		return err
	}
	for _, d := range slices.Backward(list) { // the last one that was mounted there
		if d.Disk.String() == name || d.Path == name {
			return c.locate(ctx, g, client, d)
		}
	}
	return fmt.Errorf("%w: this node has no disk %s; osteon disk list shows them", config.ErrNotFound, c.Disk)
}

func (c diskLocateCmd) locate(ctx context.Context, g *Globals, client *admin.Client, d disks.DiskReport) error {
	err := g.print(d, func(w io.Writer) {
		fmt.Fprintf(w, "disk      %s at %s, %s\n", d.Disk, d.Path, d.State)
		for _, v := range d.Devices {
			fmt.Fprintf(w, "drive     %s, model %s, serial %s, plugged in at %s\n", v.Name, orUnknown(v.Model), orUnknown(v.Serial), orUnknown(v.Path))
		}
		if len(d.Devices) == 0 {
			fmt.Fprintln(w, "drive     not known: nothing is mounted there, or the system does not identify the drive")
		}
	})
	if err != nil || c.Blink <= 0 {
		return err
	}
	if lit := light(ctx, d.Devices, "locate"); lit == nil {
		fmt.Fprintf(g.stderr, "its locate light is on for %s (ledctl)\n", c.Blink)
		defer func() { _ = light(context.WithoutCancel(ctx), d.Devices, "locate_off") }() // nothing is lost by a light that stays on
		select {
		case <-ctx.Done():
		case <-time.After(c.Blink):
		}
		return nil
	}
	fmt.Fprintf(g.stderr, "the locate light cannot be switched on; instead, the activity light blinks once a second for %s, provided that the drive is otherwise idle\n", c.Blink)
	return client.BlinkDisk(ctx, d.Disk, c.Blink)
}

// light switches the locate lights of drives.
func light(ctx context.Context, drives []member.Device, how string) error {
	if len(drives) == 0 {
		return errors.New("no drive is known")
	}
	var names []string
	for _, d := range drives {
		names = append(names, d.Name)
	}
	return exec.CommandContext(ctx, "ledctl", how+"="+strings.Join(names, ",")).Run()
}

func orUnknown(s string) string {
	if s == "" {
		return "not known"
	}
	return s
}
