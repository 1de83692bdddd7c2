package node

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"osteon/node/admin"
	"osteon/node/config"
)

// runUntilStopped calls Run, and returns a function that tells the last TCP port it has opened.
func runUntilStopped(t *testing.T, cfg config.Config) (address func() string, stop func()) {
	var last atomic.Value
	env := config.Env{Listen: func(network, at string) (net.Listener, error) {
		l, err := config.Env{}.Filled().Listen(network, at)
		if err == nil && network == "tcp" {
			last.Store(l.Addr().String())
		}
		return l, err
	}}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, cfg, env) }() // ends with stop
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("run: %v", err)
		}
	})
	t.Cleanup(stop)
	return func() string { return last.Load().(string) }, stop
}

func awaitSealed(t *testing.T, dir, why string) {
	t.Helper()
	await(t, "the node is sealed because "+why, func() bool {
		_, err := admin.Dial(dir).Doctor(t.Context())
		return errors.Is(err, config.ErrRing) && strings.Contains(err.Error(), "this node is sealed") && strings.Contains(err.Error(), why)
	})
}

func awaitKeyLock(t *testing.T, dir, found string) {
	t.Helper()
	await(t, "the doctor says: "+found, func() bool {
		checkup, _ := admin.Dial(dir).Doctor(t.Context()) // it fails until the node is unsealed
		for _, f := range checkup.Findings {
			if f.Check == "key lock" && strings.Contains(f.Found, found) {
				return true
			}
		}
		return false
	})
}

func mustRename(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

func TestNodeWithoutItsKeyStaysUp(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	made, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"})
	if err != nil {
		t.Fatal(err)
	}
	away := filepath.Join(cfg.Dir, "away")
	mustRename(t, made.RootKey, away)
	address, stop := runUntilStopped(t, cfg)
	awaitSealed(t, cfg.Dir, "root.key is missing")
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for path, want := range map[string]string{
		"/healthz": "200 OK ok", "/metrics": "osteon_node_ready 0",
		"/readyz": "503 Service Unavailable sealed: root.key is missing", "/dicom-web/studies": "503 Service Unavailable sealed",
	} {
		answer, err := client.Get("http://" + address() + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		if got := answer.Status + " " + string(body); !strings.Contains(got, want) || strings.Contains(got, cfg.Dir) {
			t.Errorf("GET %s: got %q, want %q and no path", path, got, want)
		}
	}
	stop() // a sealed node ends in order

	runUntilStopped(t, cfg)
	awaitSealed(t, cfg.Dir, "root.key is missing")
	mustRename(t, away, made.RootKey)
	awaitKeyLock(t, cfg.Dir, "a thief can read the disk")
}
