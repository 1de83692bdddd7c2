package webclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A Pool makes the clients of one node. The clients of a server share its token, its page sizes and
// the pauses that it asks for. A Pool is safe for concurrent use. Only Dial is required.
type Pool struct {
	Dial Dialer
	// Proxy chooses the HTTP proxy of a request, as in http.Transport.
	Proxy func(*http.Request) (*url.URL, error)
	// Command returns the output of a token command, if the server at baseURL may get its tokens.
	Command func(ctx context.Context, name, baseURL string) ([]byte, error)
	Log     *slog.Logger

	mu      sync.Mutex
	servers map[setting.WebPeer]*shared
}

// shared is the state that all clients of a server have in common.
type shared struct {
	tokens    *tokens // nil unless the token is renewed
	throttle  throttle
	pageSizes sync.Map    // by query level, once the server has refused the largest size
	isPlain   atomic.Bool // the server refuses to send one instance as multipart/related
}

// Open returns a client for the DICOMweb server of an AE, or nil if the AE has none. The client
// asks no policy and writes no audit record.
func (p *Pool) Open(settings setting.Source, title string) (*Client, error) {
	server, err := setting.WebPeers.Key(title).Get(settings)
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return p.Client(server), nil
}

// Client returns a client for a server whose settings passed Check. It connects when it is first used.
func (p *Pool) Client(server setting.WebPeer) *Client {
	var roots *x509.CertPool
	if server.CA != "" {
		roots = x509.NewCertPool()
		roots.AppendCertsFromPEM([]byte(server.CA))
	}
	server.URL = strings.TrimRight(server.URL, "/")
	return &Client{
		server: server, shared: p.sharedBy(server), longest: map[string]int{},
		http: &http.Client{CheckRedirect: checkRedirect, Transport: p.transport(roots)},
		log:  cmp.Or(p.Log, slog.New(slog.DiscardHandler)),
	}
}

func (p *Pool) sharedBy(server setting.WebPeer) *shared {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.servers[server] == nil {
		if p.servers == nil || len(p.servers) == serversMax {
			p.servers = map[setting.WebPeer]*shared{}
		}
		p.servers[server] = &shared{tokens: p.tokensOf(server)}
	}
	return p.servers[server]
}

func (p *Pool) transport(roots *x509.CertPool) *http.Transport {
	return &http.Transport{
		Proxy: p.Proxy, OnProxyConnectResponse: CheckTunnel,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, connectTimeout)
			defer cancel()
			return p.Dial(ctx, network, address)
		},
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		TLSHandshakeTimeout: connectTimeout, IdleConnTimeout: idleTimeout,
		DisableCompression: true, // servers compress images more slowly than a LAN carries them
	}
}

// ErrProxy means that the HTTP proxy does not connect to the server.
var ErrProxy = errors.New("the HTTP proxy refuses the connection")

// CheckTunnel is an http.Transport.OnProxyConnectResponse. Its error wraps ErrProxy, and holds
// neither the proxy's text nor its password.
func CheckTunnel(_ context.Context, _ *url.URL, _ *http.Request, answer *http.Response) error {
	if code := answer.StatusCode; code != http.StatusOK {
		return fmt.Errorf("%w with %d %s: check the node's HTTPS_PROXY and NO_PROXY",
			ErrProxy, code, http.StatusText(code))
	}
	return nil
}
