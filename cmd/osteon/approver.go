package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"

	"osteon/node/admin"
)

type approverCmd struct {
	List   approverListCmd   `cmd:"" help:"List the approvers."`
	Add    approverAddCmd    `cmd:"" help:"Request a new approver. This takes effect at once if the ring has never held a study or if two approvers approve; otherwise after a delay."`
	Remove approverRemoveCmd `cmd:"" help:"Request the removal of an approver. Two approvers must approve."`
}

type approverListCmd struct{}

func (approverListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	s, err := client.Safeguards(ctx)
	if err != nil {
		return err
	}
	return g.print(s.Approvers, func(w io.Writer) {
		for _, name := range s.Approvers {
			fmt.Fprintln(w, name)
		}
		if len(s.Approvers) < 2 {
			fmt.Fprintln(w, "fewer than two approvers: nothing can be erased, and any admin can delete alone; add approvers with osteon approver add")
		}
	})
}

type approverAddCmd struct {
	Name string `arg:"" help:"Name of the new approver."`
	File string `arg:"" help:"File with the approver's public SSH key, which must be an Ed25519 key." type:"existingfile"`
	reasonFlag
	signFlags
}

func (c approverAddCmd) Run(ctx context.Context, g *Globals) error {
	key, err := readPublicKey(c.File)
	if err != nil {
		return err
	}
	return g.ask(ctx, admin.Request{Kind: "add approver", Approver: c.Name, Key: hex.EncodeToString(key), Why: c.Reason}, c.signFlags)
}

type approverRemoveCmd struct {
	Name string `arg:"" help:"Name of the approver, as shown by osteon approver list."`
	reasonFlag
	signFlags
}

func (c approverRemoveCmd) Run(ctx context.Context, g *Globals) error {
	return g.ask(ctx, admin.Request{Kind: "remove approver", Approver: c.Name, Why: c.Reason}, c.signFlags)
}
