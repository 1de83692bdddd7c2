// Package everyday sends the requests of a hospital's day to a ring that package group has filled,
// and checks each answer against the generator.
//
//	c := everyday.NewClient(cfg)
//	err := c.Prepare(ctx)
//	for _, r := range everyday.Requests { err = c.Send(ctx, r, 0) }
//	wrong := c.Verify(ctx)
//
// The group scenario times the requests, and a test counts the rows that they read.
package everyday

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"osteon/bench/internal/group"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

const (
	// Rounds is how often a request can be sent. Each round is about other patients.
	Rounds = 9
	// StudiesMin is the smallest archive that has patients for all rounds.
	StudiesMin = 500
	// Peer is the AE title under which Prepare registers Config.Peer.
	Peer = "BENCHPEER"

	answerBytesMax = 256 << 20
)

// Config names a node and its archive. All fields are required.
type Config struct {
	Archive group.Archive
	// Socket is the path of the admin socket. HTTP, DIMSE and HL7 are host:port.
	Socket, HTTP, DIMSE, HL7 string
	// Peer is the address of a system that accepts no images, so that sends stay in the queue.
	Peer string
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Now returns the time of the nodes' clocks.
	Now func() time.Time
}

// A Client sends requests to one node, one at a time.
type Client struct {
	cfg          Config
	socket, port *http.Client
	answers      []*answer // that wait for Verify
	serial       int       // of the last study, message or request that the client made
}

// NewClient returns a client. It keeps no connection open.
func NewClient(cfg Config) *Client {
	over := func(network, address string) *http.Client {
		return &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, DisableCompression: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return cfg.Dial(ctx, network, address)
			},
		}}
	}
	return &Client{cfg: cfg, socket: over("unix", cfg.Socket), port: over("tcp", cfg.HTTP)}
}

// Send sends a request in a round below Rounds. Verify checks the matches of a search later.
func (c *Client) Send(ctx context.Context, r Request, round int) error {
	return r.send(ctx, c, newSubject(c.cfg.Archive, r.Name, round))
}

// Open sends a GET, or a POST if body is not nil. Paths under /v1/ go to the admin socket.
func (c *Client) Open(ctx context.Context, path string, body any) (*http.Response, error) {
	method, payload := http.MethodGet, new(bytes.Buffer)
	if body != nil {
		method = http.MethodPost
		if err := json.NewEncoder(payload).Encode(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+c.cfg.HTTP+path, payload)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(path, "/v1/") {
		request.Header.Set("Content-Type", "application/json")
		return c.socket.Do(request)
	}
	request.Header.Set("Accept", "*/*")
	return c.port.Do(request)
}

// read is Open for an answer that must report success.
func (c *Client) read(ctx context.Context, path string, body any) ([]byte, http.Header, error) {
	response, err := c.Open(ctx, path, body)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax))
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s answered %s: %.300s", path, response.Status, bytes.TrimSpace(text))
	}
	return text, response.Header, err
}

// Call is Open for an answer in JSON. into may be nil.
func (c *Client) Call(ctx context.Context, path string, body, into any) error {
	text, _, err := c.read(ctx, path, body)
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// associate runs work on an association for one SOP class.
func (c *Client) associate(ctx context.Context, class string, work func(*dimse.Client) error) error {
	conn, err := c.cfg.Dial(ctx, "tcp", c.cfg.DIMSE)
	if err != nil {
		return err
	}
	client, err := dimse.Dial(ctx, conn, dimse.ClientConfig{Association: dul.RequestorConfig{
		CallingAE: "OSTEONBENCH", CalledAE: "OSTEON",
		Contexts: []dul.ProposedContext{
			{ID: 1, AbstractSyntax: class, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}},
		},
	}})
	if err != nil {
		return err
	}
	defer client.Close()
	if err := work(client); err != nil {
		return err
	}
	return client.Release(ctx)
}

// poll repeats done until it reports true or fails. It adds at most about an eighth to the wait.
func poll(ctx context.Context, done func() (bool, error)) error {
	for pause := time.Millisecond; ; pause += pause / 8 {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
}
