package main

import (
	"context"
	"fmt"
	"io"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/raft/catalog"
)

type placeholdersCmd struct {
	Name      []string `help:"A name that unidentified patients get, such as 'TRIAGE^*'. Repeat the flag for each. Replaces the earlier names." sep:"none" placeholder:"NAME"`
	BirthDate []string `help:"A birth date that stands for unknown, such as 1999-12-31 or '*-07-01'. Replaces the earlier dates." placeholder:"DATE"`
	Clear     bool     `help:"First remove all earlier names and dates."`
}

func (c placeholdersCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Placeholders(ctx)
	if c.Clear {
		list = catalog.Placeholders{}
	}
	if c.Name != nil {
		list.Names = c.Name
	}
	if c.BirthDate != nil {
		list.BirthDates = c.BirthDate
	}
	if err == nil && (c.Clear || c.Name != nil || c.BirthDate != nil) {
		list, err = client.SetPlaceholders(ctx, list)
	}
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		for _, name := range list.Names {
			fmt.Fprintln(w, "name       ", term.Escape(name))
		}
		for _, date := range list.BirthDates {
			if len(date) == len("MMDD") {
				date = "*" + date
			}
			fmt.Fprintf(w, "birth date  %s-%s-%s\n", date[:len(date)-4], date[len(date)-4:len(date)-2], date[len(date)-2:])
		}
		if len(list.Names)+len(list.BirthDates) == 0 {
			fmt.Fprintln(w, "The ring has no placeholders of its own. It knows the common ones, such as UNKNOWN and TRAUMA.")
		}
	})
}
