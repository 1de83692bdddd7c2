package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/node"
)

type copyCmd struct {
	Anew bool `help:"Start a new copy at the configured location. Use this only if the old copy is permanently lost."`
}

func (c copyCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	if c.Anew {
		if err := admin.CopyAnew(ctx); err != nil {
			return err
		}
	}
	r, err := admin.Copied(ctx)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "copy        %s\n", r.To)
		if r.Looked.IsZero() {
			fmt.Fprintln(w, "this node   has not yet checked which shards to copy")
		} else {
			fmt.Fprintf(w, "this node   %d of its %d shards are there, %s wait, as of %s\n", r.Shards-r.Waiting, r.Shards, bytesText(r.WaitingBytes), r.Looked.Local().Format(time.TimeOnly))
		}
		if !r.Oldest.IsZero() {
			fmt.Fprintf(w, "behind      since %s\n", r.Oldest.Local().Format(time.DateTime))
		}
		if !r.Keys {
			fmt.Fprintln(w, "keys        missing: nobody can read the copy without them; run osteon key escrow to copy them daily, encrypted")
		}
		if r.Why != "" {
			fmt.Fprintf(w, "failed      %s\n", r.Why)
		}
	})
}
