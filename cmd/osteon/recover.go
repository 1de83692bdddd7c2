package main

import (
	"context"
	"fmt"
	"io"

	"osteon/cmd/osteon/term"
	"osteon/node/config"
	"osteon/node/member"
)

type recoverCmd struct {
	listenFlags
	With   []string `help:"Names of the other remaining nodes, separated by commas." placeholder:"NODE"`
	Unsafe bool     `help:"Carry out the recovery. Without this flag, the command only reports what would be lost."`
	Follow uint64   `help:"On each other remaining node: follow the recovered ring. Give the epoch that the first node printed." placeholder:"EPOCH"`
}

// Help is the long text of --help.
func (recoverCmd) Help() string {
	return `Use this only if a majority of the ring's voters is permanently lost. If you can bring nodes back, do that instead: it loses nothing.

First stop all remaining nodes. Run osteon recover without --unsafe on each of them, and choose the most up-to-date node: the one with the highest term or, in a tie, the highest entry.

On that node, run osteon recover --unsafe and then osteon serve. On each of the others, run osteon recover --follow EPOCH and then osteon serve.

Finally, remove each lost node with osteon node remove NODE --force. A lost node that comes back before it is removed can also use --follow.`
}

func (c recoverCmd) Run(ctx context.Context, g *Globals) error {
	cfg, err := g.loadValid(c.listenFlags)
	if err != nil {
		return err
	}
	serve, _ := g.next(c.listenFlags)
	if c.Follow > 0 {
		if c.Unsafe || len(c.With) > 0 {
			return fmt.Errorf("%w: --follow cannot be combined with --unsafe or --with: use it on the other remaining nodes", term.ErrUsage)
		}
		if err := member.Follow(ctx, cfg, config.Env{}, c.Follow); err != nil {
			return err
		}
		return g.print(map[string]uint64{"epoch": c.Follow}, func(w io.Writer) {
			fmt.Fprintf(w, "this node follows ring epoch %d\nNext: %s\n", c.Follow, serve)
		})
	}
	act := member.ExamineRecovery
	if c.Unsafe {
		act = member.Recover
	}
	r, err := act(ctx, cfg, config.Env{}, c.With)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		for _, uid := range r.Lost {
			fmt.Fprintf(w, "lost      %s\n", uid)
		}
		fmt.Fprintf(w, "node      %s, knows the ring up to term %d, entry %d\nstudies   %d can be read from the nodes that are left, %d not whole\n", r.Node, r.Term, r.Applied, r.Studies, len(r.Lost))
		if r.Epoch == 0 {
			fmt.Fprintln(w, "Nothing was changed. At the node with the highest term, and of several the highest entry: osteon recover --unsafe")
			return
		}
		fmt.Fprintf(w, "Next: %s\nAt the other nodes that are left: osteon recover --follow %d\n", serve, r.Epoch)
	})
}
