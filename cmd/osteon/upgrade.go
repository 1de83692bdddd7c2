package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"osteon/node/admin"
	"osteon/node/member"
	"osteon/raft/catalog"
)

type upgradeCmd struct {
	Check    upgradeCheckCmd    `cmd:"" help:"List the release that each node runs, and the nodes that still need the upgrade."`
	Finalize upgradeFinalizeCmd `cmd:"" help:"Enable the new release's features once every node runs it. After this, you cannot go back to the old release."`
}

type upgradeCheckCmd struct{}

func (upgradeCheckCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	u, err := client.CheckUpgrade(ctx)
	if err != nil {
		return err
	}
	return g.print(u, func(w io.Writer) { printUpgrade(w, u) })
}

func printUpgrade(w io.Writer, u member.Upgrade) {
	t := newTable(w, "NODE", "SITE", "RELEASE")
	for _, r := range u.Nodes {
		t.row(r.Node, r.Site, strings.TrimSpace(r.Release+" "+compared(r, u.Newest)))
	}
	t.flush()
	left := slices.IndexFunc(u.Nodes, func(r member.Release) bool { return r.Edition > 0 && r.Edition < u.Edition })
	switch {
	case left >= 0:
		fmt.Fprintf(w, "node %s runs a release that is too old for the ring, so its catalog may differ: upgrade it now, then drain it, remove it and join it again\n", u.Nodes[left].Node)
	case u.Edition >= u.Newest:
		fmt.Fprintln(w, "The upgrade is finalized.")
	case len(u.Waits) > 0:
		fmt.Fprintf(w, "next: upgrade and start %s; before each restart, osteon node restart-check NODE\n", strings.Join(u.Waits, ", "))
	default:
		fmt.Fprintln(w, "every node runs the new release; next: osteon upgrade finalize")
		if u.Edition < catalog.EditionCompressed {
			fmt.Fprintln(w, "after that, new images are stored compressed, and older releases cannot read them")
		}
	}
}

// compared says how a node's release differs from the one that answers, which knows newest: names of builds need not tell.
func compared(r member.Release, newest int) string {
	switch {
	case r.Edition == 0:
		return r.Why
	case r.Edition < newest:
		return "older"
	case r.Edition > newest:
		return "newer"
	}
	return ""
}

type upgradeFinalizeCmd struct{}

func (upgradeFinalizeCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	u, err := client.FinalizeUpgrade(ctx)
	if err != nil {
		return err
	}
	return g.print(u, func(w io.Writer) {
		printUpgrade(w, u)
		fmt.Fprintln(w, "to compress studies that were sealed without compression: osteon job compress")
	})
}
