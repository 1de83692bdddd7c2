package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/repair"
	"osteon/node/admin"
)

type repairCmd struct {
	Status repairStatusCmd `cmd:"" default:"1" help:"Show how much data from lost nodes still has to be rebuilt."`
	Pause  repairPauseCmd  `cmd:"" help:"Pause rebuilding in the whole ring, for example during network maintenance. Lost redundancy is not restored until you resume."`
	Resume repairResumeCmd `cmd:"" help:"Resume rebuilding."`
}

type repairStatusCmd struct{}

func (repairStatusCmd) Run(ctx context.Context, g *Globals) error {
	return g.repair(func(a *admin.Client) (repair.Status, error) { return a.Repair(ctx) })
}

type repairPauseCmd struct{}

func (repairPauseCmd) Run(ctx context.Context, g *Globals) error {
	return g.repair(func(a *admin.Client) (repair.Status, error) { return a.PauseRepair(ctx) })
}

type repairResumeCmd struct{}

func (repairResumeCmd) Run(ctx context.Context, g *Globals) error {
	return g.repair(func(a *admin.Client) (repair.Status, error) { return a.ResumeRepair(ctx) })
}

func (g *Globals) repair(ask func(*admin.Client) (repair.Status, error)) error {
	client, err := g.admin()
	if err != nil {
		return err
	}
	s, err := ask(client)
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) {
		fmt.Fprintln(w, repairLine(s))
		if s.Made > 0 {
			fmt.Fprintf(w, "this node made %d shards, %s, at %s/s\n", s.Made, term.Bytes(s.MadeBytes), term.Bytes(int64(s.Rate)))
		}
		if !s.At.IsZero() {
			fmt.Fprintf(w, "as of %s\n", s.At.Local().Format(time.DateTime))
		}
	})
}

// repairLine says in one line how much is not where it should be.
func repairLine(s repair.Status) string {
	var parts []string
	add := func(n int, format string, args ...any) {
		if n > 0 {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	add(s.Unreadable, "%d packs cannot be read until a node comes back, or their studies are sent again", s.Unreadable)
	add(s.Urgent, "%d packs would not survive the loss of one more node", s.Urgent)
	add(s.Shards, "%d shards (%s) must be rebuilt on other nodes", s.Shards, term.Bytes(s.Bytes))
	add(s.Stuck, "%d of them have no node to go to: add one", s.Stuck)
	add(s.NoRoom, "%d shards wait for %s more disk space, because the free space is kept for new images", s.NoRoom, term.Bytes(s.NoRoomBytes))
	add(s.Resting, "%d shards are at nodes that may come back", s.Resting)
	add(s.Vacant, "nodes that wait for a replacement: %d", s.Vacant)
	add(s.Level, "%d shards (%s) have yet to move to new, returned or emptier nodes", s.Level, term.Bytes(s.LevelBytes))
	add(s.Weak, "%d packs (%s) survive less than they should until they are resealed: osteon job list", s.Weak, term.Bytes(s.WeakBytes))
	if s.Outdated {
		parts = append(parts, "this node has not checked the shards since it started or the ring changed")
	}
	if len(parts) == 0 {
		parts = append(parts, "every shard is in its place")
	}
	if s.Estimated && s.Shards+s.Weak > 0 {
		parts = append(parts, "the numbers of shards and of packs to reseal are estimates")
	}
	if s.Paused {
		parts = append(parts, "PAUSED: run osteon repair resume to continue")
	}
	return strings.Join(parts, "; ")
}
