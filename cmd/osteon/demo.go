package main

import (
	"context"

	"osteon/cmd/osteon/devring"
)

type demoCmd struct{ devring.Demo }

func (c *demoCmd) Run(ctx context.Context, g *Globals) error { return c.Demo.Run(ctx, g.devOptions()) }
