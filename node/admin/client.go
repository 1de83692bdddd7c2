package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/node/listen"
)

var (

	// ErrOlderNode is returned by a call to a route that the node does not have.
	ErrOlderNode = errors.New("the node runs an older release that cannot do this; upgrade and restart the node")
)

// A Client calls one node, on its admin socket or its HTTP port. It is safe for concurrent use.
type Client struct {
	ringClient
	studyClient
	curationClient
	keyClient
	aeClient
	peopleClient
	providerClient
	hl7Client
	migrationClient
	ruleClient
	importClient
	sendClient
	shareClient
}

// A conn sends requests to one node.
type conn struct {
	http *http.Client
	base string // precedes the path of each route

	reason string // for the audit record of each request
	heard  *verdicts
}

// verdicts sums up what the headers of a Client's answers have said.
type verdicts struct {
	mu sync.Mutex

	all verdict.Verdict
}

func (v *verdicts) add(other verdict.Verdict) verdict.Verdict {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.all.Add(other)
	return v.all
}

// Verdict returns what the node's answers to this Client have lacked so far.
func (c *Client) Verdict() verdict.Verdict { return c.ringClient.heard.add(verdict.Verdict{}) }

// Dial returns a client of the node that serves dir. Nothing is connected yet.
func Dial(dir string) *Client {
	c := conn{base: "http://node", http: &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, // nobody closes a Client: a connection left idle would hold a descriptor here and at the node
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := (&net.Dialer{}).DialContext(ctx, "unix", listen.AdminSocket(dir))
			if errors.Is(err, fs.ErrPermission) {
				return nil, fmt.Errorf("%w: only the node's user may open %s: run this command as that user, for example with sudo -u osteon", config.ErrRing, listen.AdminSocket(dir))
			}
			if err != nil {
				return nil, fmt.Errorf("%w: no node answers on %s (is osteon serve running there?): %w", config.ErrRing, listen.AdminSocket(dir), err)
			}
			return conn, nil
		},
	}}}
	return newClient(c)
}

func newClient(c conn) *Client {
	if c.heard == nil {
		c.heard = new(verdicts)
	}
	return &Client{ringClient{c}, studyClient{c}, curationClient{c}, keyClient{c}, aeClient{c}, peopleClient{c}, providerClient{c}, hl7Client{c}, migrationClient{c}, ruleClient{c}, importClient{c}, sendClient{c}, shareClient{c}}
}

func (a conn) call(ctx context.Context, method, path string, body, into any) error {
	response, err := a.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(into); err != nil {
		return fmt.Errorf("read the node's answer: %w", err)
	}
	return nil
}

func (a conn) open(ctx context.Context, method, path string, body any) (*http.Response, error) {
	var payload io.Reader
	if body != nil {
		encoded, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		payload = bytes.NewReader(encoded)
	}
	return a.send(ctx, method, path, payload)
}

// send is open for a body that is no JSON.
func (a conn) send(ctx context.Context, method, path string, payload io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, a.base+path, payload)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if a.reason != "" {
		request.Header.Set(reasonHeader, url.PathEscape(a.reason))
	}
	if _, isJSON := payload.(*bytes.Reader); payload != nil && !isJSON {
		request.Header.Set("Content-Type", bytesMediaType)
	}
	response, err := a.http.Do(request)
	if failed := new(url.Error); errors.As(err, &failed) && errors.Is(err, config.ErrRing) {
		return nil, failed.Err // the URL means nothing to an admin
	}
	if err != nil {
		return nil, err
	}
	a.heard.add(verdict.OfHeader(response.Header))
	if response.StatusCode == http.StatusOK || response.StatusCode == http.StatusPartialContent {
		return response, nil
	}
	defer response.Body.Close()
	var failure struct {
		adminError
		Detail string `json:"detail"` // of a Problem
	}
	err = json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&failure)
	if failure.Error = cmp.Or(failure.Error, failure.Detail); err != nil || failure.Error == "" || failure.Code == noRouteCode {
		if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusMethodNotAllowed {
			return nil, fmt.Errorf("the node answered %s: %w", response.Status, ErrOlderNode)
		}
		return nil, fmt.Errorf("the node answered %s", response.Status)
	}
	again := func(err error) error { // an older node begins its text with the kind
		return fmt.Errorf("%w: %s", err, strings.TrimPrefix(failure.Error, err.Error()+": "))
	}
	switch failure.Code {
	case "not-found":
		err = again(config.ErrNotFound)
	case "usage":
		err = again(config.ErrUsage)
	case "ring":
		err = again(config.ErrRing)
	case "unauthenticated":
		err = again(ErrNotSignedIn)
	default:
		err = errors.New(failure.Error)
	}
	return nil, causedError{err, failure.Cause}
}
