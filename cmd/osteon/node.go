package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/safety"
)

type nodeCmd struct {
	List         nodeListCmd     `cmd:"" help:"List the ring's nodes."`
	Show         nodeShowCmd     `cmd:"" help:"Show a node, how much data it holds, and which failures the ring survives without it."`
	Cordon       nodeCordonCmd   `cmd:"" help:"Stop placing new data on a node. It keeps its existing data. To undo, run osteon node uncordon."`
	Uncordon     nodeUncordonCmd `cmd:"" help:"Return a node to service after cordon, drain or revoke. After osteon recover, the ID of a removed node takes that node back."`
	Drain        nodeDrainCmd    `cmd:"" help:"Move all data off a node so that it can be removed. To cancel, run osteon node uncordon."`
	Remove       nodeRemoveCmd   `cmd:"" help:"Permanently remove a drained or dead node. A dead node's data is rebuilt from the other nodes."`
	Replace      nodeReplaceCmd  `cmd:"" help:"Remove a dead node and print a token with which its replacement joins the same site."`
	Revoke       nodeRevokeCmd   `cmd:"" help:"Make every node refuse this node's certificate at once, for example after a theft. A thief who also has its root.key can issue new certificates until you run osteon key rotate."`
	RestartCheck nodeRestartCmd  `cmd:"" help:"Check whether a node can be restarted safely now. Exits with code 1 if a service would stop."`
}

type nodeListCmd struct{}

func (nodeListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	s, err := client.Status(ctx)
	if err != nil {
		return err
	}
	return g.print(s.Nodes, func(w io.Writer) { printNodes(w, s.Nodes) })
}

// dutyFlags are those of every command that changes a node.
type dutyFlags struct {
	Node   string `arg:"" help:"Name or ID of the node, as shown by osteon node list."`
	Why    string `help:"Reason to record. Do not include patient details." placeholder:"TEXT"`
	DryRun bool   `help:"Show the effect without changing anything."`
}

type forceFlag struct {
	Force bool `help:"Proceed even if data would be lost or a service would stop. Without this flag, the command refuses and explains the risk."`
}

type (
	nodeCordonCmd struct {
		dutyFlags
		forceFlag
	}
	nodeUncordonCmd struct{ dutyFlags }
	nodeDrainCmd    struct {
		dutyFlags
		forceFlag
	}
	nodeRemoveCmd struct {
		dutyFlags
		forceFlag
	}
	nodeRevokeCmd struct {
		dutyFlags
		forceFlag
	}
)

func (c nodeCordonCmd) Run(ctx context.Context, g *Globals) error {
	return g.changeNode(ctx, "cordon", c.dutyFlags, c.Force)
}

func (c nodeUncordonCmd) Run(ctx context.Context, g *Globals) error {
	return g.changeNode(ctx, "uncordon", c.dutyFlags, false)
}

func (c nodeDrainCmd) Run(ctx context.Context, g *Globals) error {
	return g.changeNode(ctx, "drain", c.dutyFlags, c.Force)
}

func (c nodeRemoveCmd) Run(ctx context.Context, g *Globals) error {
	return g.changeNode(ctx, "remove", c.dutyFlags, c.Force)
}

func (c nodeRevokeCmd) Run(ctx context.Context, g *Globals) error {
	return g.changeNode(ctx, "revoke", c.dutyFlags, c.Force)
}

func (g *Globals) changeNode(ctx context.Context, act string, f dutyFlags, force bool) error {
	client, err := g.admin()
	if err != nil {
		return err
	}
	r, err := client.ChangeNode(ctx, f.Node, act, safety.DutyRequest{Why: f.Why, Force: force, DryRun: f.DryRun})
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		printDuty(w, r, "AFTER")
		switch {
		case r.Done && act == "drain":
			fmt.Fprintf(w, "next      follow the progress with osteon job list\n"+
				"          when osteon node list shows the node as drained, run osteon node remove %s\n", r.Node)
		case r.Done && act == "revoke":
			fmt.Fprintf(w, "next      run osteon node remove %s to make this final, or osteon node uncordon %s to undo it\n", r.Node, r.Node)
			fmt.Fprintln(w, "stolen?   run osteon key rotate --reason WHY now; until then a thief with its root.key can pose as another node")
		}
	})
}

// printDuty prints what a change does, or did; after heads what is survived then.
func printDuty(w io.Writer, r safety.DutyResult, after string) {
	what := "node " + r.Node
	if r.Node == "" {
		what = "site " + string(r.Site)
	}
	fmt.Fprintf(w, "%s: %s\n", what, r.State)
	if r.Until != nil && r.Done {
		fmt.Fprintf(w, "until     %s, or until osteon site resume %s\n", r.Until.Local().Format(time.DateTime), r.Site)
	}
	printPreflight(w, r.Preflight, after)
	for _, s := range r.Stops {
		fmt.Fprintf(w, "risk      %s\n", s)
	}
}

// printPreflight prints what is held, and what is survived without it.
func printPreflight(w io.Writer, r safety.Preflight, after string) {
	fmt.Fprintf(w, "holds     %d shards (%s) and %d unsealed instances\n", r.Shards, term.Bytes(r.Bytes), r.Copies)
	t := newTable(w)
	t.row(" ", "NOW", after)
	then := survivalLines(r.After)
	for i, now := range survivalLines(r.Now) {
		t.row(now.what, now.text, then[i].text)
	}
	t.flush()
	if r.Lost > 0 {
		fmt.Fprintf(w, "lost      images of %s, for good\n", studiesText(r.Lost))
	}
}

type nodeShowCmd struct {
	Node string `arg:"" help:"Name or ID of the node, as shown by osteon node list."`
}

func (c nodeShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.ChangeNode(ctx, c.Node, "restart-check", safety.DutyRequest{DryRun: true})
	if err != nil {
		return err
	}
	s, err := client.Status(ctx)
	if err != nil {
		return err
	}
	for _, m := range s.Nodes {
		if m.Name == r.Node {
			return g.print(struct {
				health.NodeStatus
				Without safety.DutyResult `json:"without"`
			}{m, r}, func(w io.Writer) {
				printNodes(w, []health.NodeStatus{m})
				printDuty(w, r, "WHILE IT IS DOWN")
			})
		}
	}
	return fmt.Errorf("%w: node %s has just left the ring", config.ErrNotFound, c.Node)
}

type nodeRestartCmd struct {
	Node string `arg:"" help:"Name or ID of the node, as shown by osteon node list."`
}

func (c nodeRestartCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.ChangeNode(ctx, c.Node, "restart-check", safety.DutyRequest{DryRun: true})
	if err != nil {
		return err
	}
	if err := g.print(r, func(w io.Writer) { printDuty(w, r, "WHILE IT IS DOWN") }); err != nil {
		return err
	}
	if len(r.Stops) > 0 {
		return fmt.Errorf("do not restart node %s now. Without it:\n  - %s\n"+
			"First add a node, or start any node that is down (see osteon node list)",
			r.Node, strings.Join(r.Stops, "\n  - "))
	}
	return nil
}

type nodeReplaceCmd struct {
	dutyFlags
	forceFlag
	Valid time.Duration `help:"How long the join token is valid." default:"24h"`
}

func (c nodeReplaceCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.ChangeNode(ctx, c.Node, "remove", safety.DutyRequest{Why: c.Why, Force: c.Force, DryRun: c.DryRun})
	if err != nil {
		return err
	}
	if c.DryRun {
		return g.print(r, func(w io.Writer) { printDuty(w, r, "AFTER") })
	}
	t, err := client.CreateToken(ctx, r.Site, c.Valid)
	if err != nil {
		return fmt.Errorf("%w: node %s was removed, but its replacement has no join token (run osteon token create --site %s): %w", term.ErrPartly, r.Node, r.Site, err)
	}
	return g.print(struct {
		safety.DutyResult
		Token admin.TokenResult `json:"token"`
	}{r, t}, func(w io.Writer) {
		printDuty(w, r, "AFTER")
		fmt.Fprintf(w, "next      on the new machine, run osteon join TOKEN --dir DIR --name NAME with this token, valid until %s:\n%s\n", t.Expires.Local().Format(time.DateTime), t.Token)
	})
}
