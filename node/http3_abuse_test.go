package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"osteon/node/config"
)

// quicFixes are the floods and frames that only quic-go itself can meet, since no client of its own can send them, and the version that met each.
var quicFixes = map[string]string{
	"CVE-2023-49295, path challenges whose answers pile up":                "v0.40.1",
	"CVE-2024-22189, connection IDs whose retirements pile up":             "v0.42.0",
	"CVE-2025-29785, acknowledgements of path probes that were never sent": "v0.50.1",
	"CVE-2025-59530, the end of a handshake before its end":                "v0.54.1",
	"CVE-2025-64702, heads of requests that QPACK makes large":             "v0.57.0",
	"CVE-2026-40898, trailers that QPACK makes large":                      "v0.59.1",
}

// TestF49QUICHasItsFixes: what go.mod asks for has them all.
func TestF49QUICHasItsFixes(t *testing.T) {
	module, err := os.ReadFile("../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	pinned := regexp.MustCompile(`(?m)^\tgithub.com/quic-go/quic-go (v\S+)$`).FindSubmatch(module)
	if pinned == nil || bytes.Contains(module, []byte("\nreplace")) {
		t.Fatal("go.mod does not ask for quic-go itself")
	}
	numbers := func(version string) (n [3]int) {
		if _, err := fmt.Sscanf(version, "v%d.%d.%d", &n[0], &n[1], &n[2]); err != nil {
			t.Fatalf("version %q: %v", version, err)
		}
		return n
	}
	have := numbers(string(pinned[1]))
	for what, fixed := range quicFixes {
		if want := numbers(fixed); slices.Compare(have[:], want[:]) < 0 {
			t.Errorf("quic-go is %s; %s: fixed in %s", pinned[1], what, fixed)
		}
	}
}

// TestF49HTTP3Abuse: heads and trailers of requests that a few bytes make large, requests that are reset as soon as they are sent, more streams than
// allowed, and a connection that tries one way after the other are refused or cost nothing that stays; others are served meanwhile and afterwards.
func TestF49HTTP3Abuse(t *testing.T) {
	n, trust := webNode(t, func(*config.Config) {})
	address := n.servers.HTTPAddress()
	neighbour := &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}, Timeout: testPatience}
	served := func(when string) {
		t.Helper()
		response, err := neighbour.Get("https://" + address + "/healthz")
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: a neighbour got %+v, %v", when, response, err)
		}
		response.Body.Close()
	}
	served("at first")
	before := runtime.NumGoroutine()

	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	cfg := trust.Clone()
	cfg.NextProtos = []string{http3.NextProtoH3}
	// way is a socket of its own. Connection IDs let a connection have several.
	way := func() *quic.Transport {
		socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		transport := &quic.Transport{Conn: socket, ConnectionIDLength: 8}
		t.Cleanup(func() {
			transport.Close()
			socket.Close()
		})
		return transport
	}
	server, err := net.ResolveUDPAddr("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := way().Dial(ctx, server, cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseWithError(0, "")
	client := new(http3.Transport).NewClientConn(conn)
	request := func(method, path string, body io.Reader) *http.Request {
		r, err := http.NewRequestWithContext(ctx, method, "https://"+address+path, body)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+webToken)
		return r
	}
	status := func(r *http.Request) int {
		response, err := client.RoundTrip(r)
		if err != nil {
			t.Fatalf("%s %s: %v", r.Method, r.URL.Path, err)
		}
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body)
		return response.StatusCode
	}

	// A field that is in QPACK's static table takes two bytes and stands for over a hundred.
	large := slices.Repeat([]string{"script-src 'none'; object-src 'none'; base-uri 'none'"}, 25_000)
	head := request("GET", "/healthz", nil)
	head.Header["Content-Security-Policy"] = large
	if got := status(head); got != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("a head of 50 KB that stands for 2.7 MB: %d", got)
	}
	trailer := request("POST", "/dicom-web/studies", strings.NewReader("[]"))
	trailer.Header.Set("Content-Type", "application/dicom+json")
	trailer.Trailer = http.Header{"Content-Security-Policy": large}
	if got := status(trailer); got < 400 {
		t.Errorf("a trailer of 50 KB that stands for 2.7 MB: %d", got)
	}

	// Each request waits for the next change of the archive, until it is reset.
	waits := request("GET", "/dicom-web/changes?since=now&wait=60", nil)
	for range 5000 {
		stream, err := client.OpenRequestStream(ctx)
		if err == nil {
			err = stream.SendRequestHeader(waits)
		}
		if err != nil {
			t.Fatalf("a request after others were reset: %v", err)
		}
		stream.CancelRead(quic.StreamErrorCode(http3.ErrCodeRequestCanceled))
		stream.CancelWrite(quic.StreamErrorCode(http3.ErrCodeRequestCanceled))
	}
	served("after requests were reset")

	// Whoever asks from ever new addresses for an answer is answered at a few; the connection goes on at one of them.
	var moved *quic.Path
	for range 8 {
		path, err := conn.AddPath(way())
		if err != nil {
			t.Fatal(err)
		}
		if moved == nil {
			if err := path.Probe(ctx); err != nil {
				t.Fatalf("a second way: %v", err)
			}
			moved = path
			continue
		}
		patience, stop := context.WithTimeout(ctx, 100*time.Millisecond)
		_ = path.Probe(patience) // answered or not
		stop()
	}
	if err := moved.Switch(); err != nil {
		t.Fatal(err)
	}
	if got := status(request("GET", "/healthz", nil)); got != http.StatusOK {
		t.Errorf("from another address: %d", got)
	}

	// One stream more than allowed has to wait until another ends.
	open := 0
	var full *quic.StreamLimitReachedError
	const http3StreamsMax = 100
	for ; open <= http3StreamsMax; open++ {
		if _, err = conn.OpenStream(); err != nil {
			break
		}
	}
	if !errors.As(err, &full) {
		t.Errorf("%d streams are open: %v", open, err)
	}
	served("while all streams of a connection are open")

	conn.CloseWithError(0, "")
	await(t, "nothing is left of them", func() bool { return runtime.NumGoroutine() <= before+20 })
}
