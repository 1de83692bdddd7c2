package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/node/admin"
)

type mppsCmd struct {
	List mppsListCmd `cmd:"" help:"List the procedure steps that scanners have reported, latest first."`
	Show mppsShowCmd `cmd:"" help:"Show a performed procedure step as DICOM JSON. The output includes patient data."`
}

type mppsListCmd struct {
	Limit int `help:"Maximum number of entries to list." default:"100"`
}

func (c mppsListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, more, err := listUpTo(c.Limit, func(limit int) ([]admin.PerformedLine, error) { return client.PerformedSteps(ctx, limit) })
	if err != nil {
		return err
	}
	if more {
		defer g.noteCut(c.Limit)
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "BEGAN", "STATUS", "UID", "STUDIES")
		defer t.flush()
		for _, s := range list {
			t.row(s.Began.Local().Format(time.DateTime), orNone(s.Status), s.UID, strings.Join(s.Studies, ","))
		}
	})
}

type mppsShowCmd struct {
	UID string `arg:"" help:"SOP Instance UID of the step, as shown by osteon mpps list."`
}

func (c mppsShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	set, err := client.PerformedStep(ctx, c.UID)
	if err != nil {
		return err
	}
	return g.print(set, func(w io.Writer) {
		var b bytes.Buffer
		if json.Indent(&b, set, "", "  ") == nil {
			fmt.Fprintln(w, b.String())
		}
	})
}
