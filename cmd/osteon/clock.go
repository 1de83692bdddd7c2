package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc/parse"
	"osteon/node/admin"
	"osteon/node/config"
)

type clockCmd struct {
	Confirm clockConfirmCmd `cmd:"" help:"Confirm that most machines show the right time. Retention, erasures and the pruning of backups then go by that time."`
}

type clockConfirmCmd struct {
	Date string `arg:"" help:"Today's date, from a calendar. The command refuses clocks that show another day."`
}

func (c clockConfirmCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	day, err := parse.Date(c.Date)
	if err != nil {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	confirmed, err := client.ConfirmClocks(ctx, day.Add(12*time.Hour))
	if err != nil {
		return err
	}
	return g.print(confirmed, func(w io.Writer) {
		fmt.Fprintf(w, "The ring now trusts that it is %s.\n", confirmed.Time.Format(time.RFC3339))
	})
}
