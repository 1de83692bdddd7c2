package main

import (
	"context"
	"time"
)

// demoCmd shows a ring that loses a site and still returns every image.
type demoCmd struct {
	From string `help:"Store the DICOM files in this directory." placeholder:"DIR" type:"existingdir" required:""`
}

func (c *demoCmd) Run(ctx context.Context, g *Globals) error {
	dev := devCmd{Sites: 3, Nodes: 2, Quiet: time.Minute, Grace: 10 * time.Minute, Level: "info", Demo: c.From}
	return dev.Run(ctx, g)
}
