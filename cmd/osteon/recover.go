package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"osteon/cmd/osteon/term"
	"osteon/node"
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

Finally, remove each lost node with osteon node remove NODE --force.

A lost node that comes back takes no data once it reaches the recovered ring. Stop it and run osteon recover --follow EPOCH there. That lists what only its side has. After its next start, the node brings in the images and messages. Repeat the listed decisions yourself.`
}

func (c recoverCmd) Run(ctx context.Context, g *Globals) error {
	cfg, err := g.loadValid(c.listenFlags)
	if err != nil {
		return err
	}
	if err := actAsOwner(cfg.Dir); err != nil {
		return err
	}
	serve, _ := g.next(c.listenFlags)
	if c.Follow > 0 {
		if c.Unsafe || len(c.With) > 0 {
			return fmt.Errorf("%w: --follow cannot be combined with --unsafe or --with: use it on the other remaining nodes", term.ErrUsage)
		}
		return c.follow(ctx, g, cfg, serve)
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
			fmt.Fprintln(w, "Nothing was changed. Choose the node with the highest term or, in a tie, the highest entry. On that node, run osteon recover --unsafe")
			return
		}
		fmt.Fprintf(w, "Next: %s\nAt the other nodes that are left: osteon recover --follow %d\n", serve, r.Epoch)
	})
}

// follow may be repeated while the node has its former catalog. It then only compares.
func (c recoverCmd) follow(ctx context.Context, g *Globals, cfg config.Config, serve string) error {
	id, err := member.LoadIdentity(config.Env{}.Filled().FS, cfg.Dir)
	repeated := err == nil && id.Epoch == c.Follow && isDir(filepath.Join(cfg.Dir, member.FormerDir))
	if !repeated {
		if err := member.Follow(ctx, cfg, config.Env{}, c.Follow); err != nil {
			return err
		}
	}
	result := struct {
		Epoch       uint64           `json:"epoch"`
		OnlyHere    *node.Difference `json:"only_here,omitempty"`
		NotCompared string           `json:"not_compared,omitempty"`
	}{Epoch: c.Follow}
	d, err := node.CompareWithRing(ctx, cfg, config.Env{})
	switch {
	case err == nil:
		result.OnlyHere = &d
	case repeated:
		return err
	default:
		result.NotCompared = err.Error()
	}
	if errors.Is(err, member.ErrRemoved) {
		serve = fmt.Sprintf("osteon node uncordon %s, at a node of the ring", id.Node)
	}
	return g.print(result, func(w io.Writer) {
		fmt.Fprintf(w, "this node follows ring epoch %d\n", c.Follow)
		if err != nil {
			fmt.Fprintf(w, "Not compared with the ring: %s\nNothing is lost. Repeat this command to see what only this side has.\nNext: %s\n", term.Escape(result.NotCompared), serve)
			return
		}
		for _, uid := range d.Studies {
			fmt.Fprintf(w, "study     %s\n", term.Escape(uid))
		}
		fmt.Fprintf(w, "only here %d instances in %d studies, %d HL7 messages, %d MPPS messages\n", d.Instances, len(d.Studies), d.HL7, d.MPPS)
		fmt.Fprintln(w, "The node brings these in after its start, with all that waits in its journal. osteon status shows the progress.")
		if len(d.Decisions) > 0 {
			fmt.Fprintln(w, "These decisions do not come along. Save this list, and repeat in the ring those that still apply:")
		}
		for _, line := range d.Decisions {
			fmt.Fprintf(w, "decision  %s\n", term.Escape(line))
		}
		fmt.Fprintf(w, "Next: %s\n", serve)
	})
}
