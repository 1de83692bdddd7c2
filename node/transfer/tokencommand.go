package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/peer/webclient"
	"osteon/node/config"
	"osteon/node/internal/program"
)

const tokenCommandTimeout = 30 * time.Second

// tokenCommands are the token commands in this node's configuration.
type tokenCommands []config.TokenCommand

// run implements webclient.Pool.Command. The name and the URL come from the catalog, so they only
// select an entry and never reach the program.
func (list tokenCommands) run(ctx context.Context, name, baseURL string) ([]byte, error) {
	i := slices.IndexFunc(list, func(c config.TokenCommand) bool {
		return c.Name == name && strings.TrimRight(c.URL, "/") == baseURL
	})
	if i < 0 {
		return nil, errors.New("token_commands has no entry with this name and URL: " +
			"add one to each node's configuration file")
	}
	out, err := program.Output(ctx, list[i].Command, webclient.SecretBytesMax+1, tokenCommandTimeout)
	if failure, ok := errors.AsType[*program.Failure](err); ok {
		// The error is logged and replicated, and the program's complaint may hold a secret.
		return nil, fmt.Errorf("%w: run it as the node's user to see why", failure.Exit)
	}
	return out, err
}
