package admin

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/listen"
	"osteon/node/typed"
)

// joinLineValidity leaves time to have a firewall opened for the new node.
const joinLineValidity = 24 * time.Hour

// A JoinLineRequest describes the next machine.
type JoinLineRequest struct {
	// Host is its DNS name or IP address. Commas separate several.
	Host    string       `json:"host"`
	Site    place.SiteID `json:"site"`
	Witness bool         `json:"witness,omitempty"`
}

// A JoinLine is the shell command that makes a machine a node. It holds a join token.
type JoinLine struct {
	Line    string    `json:"line"`
	Expires time.Time `json:"expires"`
}

type setupAPI struct {
	tokens *tokenAPI
	ports  func(called string) listen.Addresses
}

func (h *setupAPI) addresses(c call) (listen.Addresses, error) {
	if !underAPI(c.request) {
		return h.ports(""), nil
	}
	return h.ports((&url.URL{Host: c.request.Host}).Hostname()), nil
}

// joinLine needs no quoting: hosts, names and tokens have no character that a shell interprets.
func (h *setupAPI) joinLine(c call, req JoinLineRequest) (JoinLine, error) {
	hosts, err := config.ParseHosts(strings.Split(req.Host, ",")...)
	if err != nil {
		return JoinLine{}, fmt.Errorf("%w: host: %w", config.ErrUsage, err)
	}
	if parse.Trim(string(req.Site)) == "" {
		return JoinLine{}, fmt.Errorf("%w: name the site (data centre) of the new node", config.ErrUsage)
	}
	token, err := h.tokens.createJoinToken(c, tokenRequest{req.Site, config.Duration(joinLineValidity)})
	if err != nil {
		return JoinLine{}, err
	}
	line := "sudo osteon setup --host " + strings.Join(hosts, ",")
	usual := typed.NodeName(hosts[0])
	if name := freeName(h.tokens.member.Topology().Placed(), usual); name != usual {
		line += " --name " + name
	}
	if req.Witness {
		line += " --witness"
	}
	return JoinLine{Line: line + " --join " + token.Token, Expires: token.Expires}, nil
}

// freeName adds a number to a name that a node has, as for pacs.north and pacs.south.
func freeName(nodes []place.Node, wanted string) string {
	name := wanted
	for i := 2; slices.ContainsFunc(nodes, func(n place.Node) bool { return n.Name == name }); i++ {
		name = fmt.Sprintf("%.60s-%d", wanted, i)
	}
	return name
}

// Addresses says how devices and browsers reach the node.
func (a ringClient) Addresses(ctx context.Context) (at listen.Addresses, err error) {
	err = a.call(ctx, "GET", "/v1/setup/addresses", nil, &at)
	return at, err
}

// JoinLine returns the command for the next machine. Errors: ErrUsage, ErrRing.
func (a ringClient) JoinLine(ctx context.Context, req JoinLineRequest) (line JoinLine, err error) {
	err = a.call(ctx, "POST", "/v1/setup/join-line", req, &line)
	return line, err
}
