package main

import (
	"context"
	"fmt"
	"strings"

	"osteon/cmd/osteon/devring"
	"osteon/node/config"
)

type devCmd struct{ devring.Dev }

func (c *devCmd) Run(ctx context.Context, g *Globals) error { return c.Dev.Run(ctx, g.devOptions()) }

func (g *Globals) devOptions() devring.Options {
	return devring.Options{Dir: g.Dir, JSON: g.JSON, Out: g.stdout, ReadConfig: func(path string, into *config.Config) error {
		faults, err := readConfig(path, into)
		if err != nil {
			return fmt.Errorf("%w: %w", errConfig, err)
		}
		if len(faults) > 0 {
			return fmt.Errorf("%w: %s", errConfig, strings.Join(faults, "\n"))
		}
		return nil
	}}
}
