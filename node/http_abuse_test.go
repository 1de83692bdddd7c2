package node

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"osteon/node/auth/authtest"
	"osteon/node/config"
)

// webToken opens everything that a webNode serves.
const webToken = "0123456789abcdef"

// webNode is a running node that serves HTTP over TLS, and what its clients trust.
func webNode(t *testing.T, change func(*config.Config)) (*running, *tls.Config) {
	t.Helper()
	ca, dir := authtest.NewCA(t, "hospital"), t.TempDir()
	cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	authtest.WritePair(t, ca.Issue(func(*x509.Certificate) {}), cert, key)
	n, _ := registryNode(t, func(c *config.Config) {
		c.HTTP.TLSCert, c.HTTP.TLSKey, c.HTTP.Tokens = cert, key, []string{webToken}
		change(c)
	})
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	return n, &tls.Config{RootCAs: roots}
}

// h2 is a client of HTTP/2 that keeps to no rule.
type h2 struct {
	*http2.Framer
	conn   *tls.Conn
	fields bytes.Buffer
	table  *hpack.Encoder
}

func dialH2(t *testing.T, address string, trust *tls.Config) *h2 {
	t.Helper()
	cfg := trust.Clone()
	cfg.NextProtos = []string{"h2"}
	conn, err := tls.Dial("tcp", address, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	c := &h2{Framer: http2.NewFramer(conn, nil), conn: conn}
	c.table = hpack.NewEncoder(&c.fields)
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		t.Fatal(err)
	}
	if err := c.WriteSettings(); err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = io.Copy(io.Discard, conn) }() // ends with the connection
	return c
}

// head returns the encoded head of a request with further fields.
func (c *h2) head(path string, more ...string) []byte {
	c.fields.Reset()
	fields := append([]string{":method", "GET", ":scheme", "https", ":authority", "a1", ":path", path}, more...)
	for i := 0; i < len(fields); i += 2 {
		_ = c.table.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1], Sensitive: true}) // not into the table
	}
	return bytes.Clone(c.fields.Bytes())
}

// TestF48HTTP2Abuse: a client that resets each request as soon as it is sent, and one that never ends the head of its request, are cut off or cost
// nothing that stays; others are served meanwhile and afterwards.
func TestF48HTTP2Abuse(t *testing.T) {
	n, trust := webNode(t, func(*config.Config) {})
	neighbour := &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}, Timeout: testPatience}
	served := func(when string) {
		t.Helper()
		response, err := neighbour.Get("https://" + n.servers.HTTPAddress() + "/healthz")
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: a neighbour got %+v, %v", when, response, err)
		}
		response.Body.Close()
	}
	served("at first")
	before := runtime.NumGoroutine()

	// CVE-2023-39325: each request waits for the next change of the archive, until it is reset.
	hasty := dialH2(t, n.servers.HTTPAddress(), trust)
	for id := uint32(1); id < 20_000; id += 2 {
		head := hasty.head("/dicom-web/changes?since=now&wait=60", "authorization", "Bearer "+webToken)
		err := hasty.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: head, EndHeaders: true, EndStream: true})
		if err = errors.Join(err, hasty.WriteRSTStream(id, http2.ErrCodeCancel)); err != nil {
			break // cut off
		}
		if id == 5001 {
			served("while requests are reset")
		}
	}
	served("after requests were reset")
	hasty.conn.Close()

	// CVE-2023-45288: the head of a request that goes on and on.
	endless := dialH2(t, n.servers.HTTPAddress(), trust)
	more := endless.head("/", "x-long", strings.Repeat("x", 8<<10))
	err := endless.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: more, EndStream: true})
	sent := len(more)
	for ; err == nil && sent < 64<<20; sent += len(more) {
		err = endless.WriteContinuation(1, false, more)
	}
	if err == nil {
		t.Errorf("a head of %d MiB was taken", sent>>20)
	}
	served("after an endless head")
	endless.conn.Close()
	await(t, "nothing is left of them", func() bool { return runtime.NumGoroutine() <= before+20 })
}
