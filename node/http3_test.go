package node

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"osteon/node/config"
	"osteon/node/listen"
)

// TestF49HTTPVersions: HTTP/1.1, 2 and 3 are served on one port over TLS, the third is announced by the others, takes places of the same limits and
// asks for the same tokens; what is open does not hold up the end.
func TestF49HTTPVersions(t *testing.T) {
	n, trust := webNode(t, func(c *config.Config) { c.HTTP.ConnectionsPerHost = 3 })
	if err := put(n.Node, 1); err != nil {
		t.Fatal(err)
	}
	address := n.servers.HTTPAddress()
	trusting := func(protocols ...string) *tls.Config {
		return &tls.Config{RootCAs: trust.RootCAs, NextProtos: protocols}
	}
	three := &http3.Transport{TLSClientConfig: trusting()}
	defer three.Close()
	settled := func() { // but for the connection that HTTP/3 keeps
		t.Helper()
		await(t, "places of connections that ended", func() bool {
			return n.servers.HTTPConnections() <= 1
		})
	}
	ask := func(via http.RoundTripper, method, path, token string) (*http.Response, error) {
		settled()
		r, err := http.NewRequest(method, "https://"+address+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		response, err := (&http.Client{Transport: via, Timeout: testPatience}).Do(r)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		_, err = io.Copy(io.Discard, response.Body)
		return response, err
	}
	get := func(via http.RoundTripper, token string) (*http.Response, error) {
		return ask(via, "GET", "/dicom-web/studies", token)
	}
	_, port, _ := net.SplitHostPort(address)
	for proto, via := range map[string]http.RoundTripper{
		"HTTP/1.1": &http.Transport{TLSClientConfig: trusting("http/1.1"), DisableKeepAlives: true},
		"HTTP/2.0": &http.Transport{TLSClientConfig: trusting(), ForceAttemptHTTP2: true, DisableKeepAlives: true},
		"HTTP/3.0": three,
	} {
		r, err := get(via, webToken)
		if err != nil || r.StatusCode != 200 || r.Proto != proto {
			t.Errorf("%s: %+v, %v", proto, r, err)
			continue
		}
		if !strings.HasPrefix(r.Header.Get("Alt-Svc"), `h3=":`+port+`"`) && proto != "HTTP/3.0" {
			t.Errorf("%s announces %q", proto, r.Header.Get("Alt-Svc"))
		}
		if r, err := get(via, ""); err != nil || r.StatusCode != 401 {
			t.Errorf("%s without a token: %+v, %v", proto, r, err)
		}
		if r, err := ask(via, "HEAD", "/dicom-web/studies/2.25.1", webToken); err != nil || r.StatusCode != 200 || r.Header.Get("Content-Length") == "0" {
			t.Errorf("HEAD over %s: %+v, %v; GET has a body", proto, r, err)
		}
		if r, err := ask(via, "GET", "/dicom-web/subscribers/AE", webToken); err != nil || r.StatusCode != 426 || (r.Header.Get("Upgrade") != "") != (r.ProtoMajor == 1) {
			t.Errorf("the event channel over %s: %+v, %v", proto, r, err)
		}
	}

	// One connection too many is told so.
	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	settled()
	for i := range 3 { // with that of the transport one too many
		conn, err := quic.DialAddr(ctx, address, trusting("h3"), nil)
		if err == nil {
			defer conn.CloseWithError(0, "")
		}
		if i < 2 {
			if err != nil {
				t.Errorf("connection %d: %v", i+2, err)
			}
			continue
		}
		if err == nil { // the handshake was faster than the refusal
			select {
			case <-conn.Context().Done():
			case <-ctx.Done():
				t.Error("the fourth connection of an address stays open")
			}
		}
	}
	if e := n.servers.Refusals().Events(time.Time{}, ""); len(e) == 0 || !strings.Contains(e[len(e)-1].Why, "this address has reached its limit") {
		t.Errorf("events %+v", e)
	}
	began := time.Now()
	n.end(t)
	if took := time.Since(began); JudgeTime && took > listen.DrainTimeout {
		t.Errorf("ended after %s", took)
	}
	n.ended <- nil // for the helper's own end
}
