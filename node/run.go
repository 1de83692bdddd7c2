package node

import (
	"context"
	"errors"
	"time"
)

// reopenPause keeps a node that finds the same damage again and again from doing nothing else.
const reopenPause = time.Second

// Run opens the node that cfg.Dir holds and serves it until ctx ends. A node that has to begin anew with a part of its
// directory is opened again; any other end is Run's.
func Run(ctx context.Context, cfg Config, env Env) error {
	for {
		n, err := Open(cfg, env)
		if err != nil {
			return err
		}
		if err = n.Serve(ctx); !errors.Is(err, ErrReopen) || ctx.Err() != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(reopenPause):
		}
	}
}
