package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/node/admin"
)

type emergencyCmd struct {
	Reason string `required:"" help:"Why you need access, in at most 200 characters. Do not name the patient." placeholder:"TEXT"`
}

func (c emergencyCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	e, err := client.BeginEmergency(ctx, c.Reason)
	if err != nil {
		return err
	}
	return g.print(e, func(w io.Writer) {
		fmt.Fprintf(w, "You can see all studies until %s. The audit log flags every access.\n", e.Until.Local().Format(time.DateTime))
		if !e.Everywhere {
			fmt.Fprintln(w, "The ring could not record this, so it holds at this node only. At another node, run the command again.")
		}
	})
}
