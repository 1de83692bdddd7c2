package member

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"osteon/node/config"
	"osteon/node/internal/reach"
	"osteon/raft/link"
)

// A portError explains why an address is unreachable.
type portError struct{ port reach.Result }

func (e portError) Error() string {
	found, remedy := e.port.Fault()
	return found + ". " + remedy
}

func (portError) Unwrap() error { return link.ErrUnreachable }

// joinOverTCP asks at an address whose UDP port is blocked. If TCP fails too, the error names both.
func (e portError) joinOverTCP(ctx context.Context, env config.Env, address string, ca [32]byte, request []byte) (response []byte, err error) {
	conn, err := env.Dial(ctx, "tcp", address)
	if err == nil {
		if response, err = link.JoinOverTCP(ctx, conn, ca, request); !errors.Is(err, link.ErrUnreachable) {
			return response, err
		}
	}
	return nil, fmt.Errorf("%w Over TCP: %v", e, err)
}

func network(env config.Env) reach.Net {
	return reach.Net{ListenPacket: env.ListenPacket, Dial: env.Dial}
}

// silentPorts tests all addresses at once, and explains each that does not answer over UDP.
func silentPorts(ctx context.Context, env config.Env, addresses []string) map[string]error {
	silent := map[string]error{}
	for i, port := range network(env).ProbeAll(ctx, addresses) {
		if port.Tested && !port.UDP {
			silent[addresses[i]] = portError{port}
		}
	}
	return silent
}

// portWarnings names the blocked ports that did not keep a node from joining.
func portWarnings(ctx context.Context, cfg config.Config, env config.Env, req JoinRequest) string {
	needsTCP := !req.Witness && cfg.Link.Bulk != link.BulkQUIC.String()
	var lines []string
	for _, port := range network(env).ProbeAll(ctx, req.Token.Addresses) {
		if port.Tested && port.UDP != port.TCP && (needsTCP || !port.UDP) {
			lines = append(lines, portError{port}.Error())
		}
	}
	return strings.Join(lines, "\n")
}
