package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"osteon/cmd/osteon/credential"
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
	Remove       nodeRemoveCmd   `cmd:"" help:"Permanently remove a drained or dead node. The ring shrinks, which can rewrite the archive. If a new machine will come, use osteon node replace."`
	Replace      nodeReplaceCmd  `cmd:"" help:"Remove a dead node, keep its place, and print a token with which its replacement joins the same site."`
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
	r, err := g.sendChange(ctx, client, act, f, force)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		printDuty(w, r, "AFTER")
		switch {
		case r.Done && act == "drain":
			fmt.Fprintf(w, "next      follow the progress with osteon job list, and point the node's senders elsewhere\n"+
				"          when osteon node list shows the node as drained, run osteon node remove %s\n", r.Node)
		case r.Done && act == "revoke":
			fmt.Fprintf(w, "next      run osteon node replace %s to make this final, or osteon node uncordon %s to undo it\n", r.Node, r.Node)
			fmt.Fprintln(w, "stolen?   run osteon key rotate --reason WHY now; until then a thief with its root.key can pose as another node")
		}
	})
}

// rewriteNotice is the time that a person has to stop a rewrite. A question would block scripts.
const rewriteNotice = 15 * time.Second

// sendChange changes a node. If that rewrites packs, it shows the cost first.
func (g *Globals) sendChange(ctx context.Context, client *admin.Client, act string, f dutyFlags, force bool) (safety.DutyResult, error) {
	if !f.DryRun && (act == "drain" || act == "remove" || act == "replace") {
		r, err := client.ChangeNode(ctx, f.Node, act, safety.DutyRequest{DryRun: true})
		if err != nil {
			return r, err
		}
		printRewrite(g.stderr, r.Rewrite)
		if r.Rewrite != nil && credential.OnTerminal() {
			fmt.Fprintf(g.stderr, "This begins in %s. Press Ctrl-C to leave the ring as it is.\n", rewriteNotice)
			select {
			case <-ctx.Done():
				return r, ctx.Err()
			case <-time.After(rewriteNotice):
			}
		}
	}
	return client.ChangeNode(ctx, f.Node, act, safety.DutyRequest{Why: f.Why, Force: force, DryRun: f.DryRun})
}

func printRewrite(w io.Writer, r *safety.Rewrite) {
	if r == nil {
		return
	}
	fmt.Fprintf(w, "rewrite   the smaller ring reseals about %d packs: it writes %s, frees %s, and has room for %s\n"+
		"          dense packs can grow, and an off-ring copy gets these packs again\n"+
		"          to avoid this, join the new node first, or use osteon node replace in a finalized ring\n",
		r.Packs, term.Bytes(r.Bytes), term.Bytes(r.Frees), term.Bytes(r.Room))
	if r.Lacks > 0 {
		fmt.Fprintf(w, "          this does not fit: the rewrite waits until you add %s at %s\n", term.Bytes(r.Lacks), strings.Join(r.LacksAt, ", "))
	}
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
	if !r.Done { // otherwise sendChange has shown it
		printRewrite(w, r.Rewrite)
	}
	if r.KeepsPlace {
		fmt.Fprintf(w, "place     kept for the next node that joins site %s; osteon node remove %s --force gives it up\n", r.Site, r.Node)
	}
	for _, title := range slices.Sorted(maps.Keys(r.Callers)) {
		fmt.Fprintf(w, "caller    %q last called this node at %s; point it at another node\n", title, r.Callers[title].Local().Format(time.DateTime))
	}
	if r.CallersUnknown {
		fmt.Fprintln(w, "caller    the node did not say which AEs call it; check your devices")
	}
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
	r, err := g.sendChange(ctx, client, "replace", c.dutyFlags, c.Force)
	if errors.Is(err, config.ErrUsage) { // an earlier release; any other misuse fails again
		if r, err = g.sendChange(ctx, client, "remove", c.dutyFlags, c.Force); err == nil {
			fmt.Fprintln(g.stderr, "This node's release keeps no place, so the ring may rewrite the archive until the new node joins.")
		}
	}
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
