package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"osteon/node/listen"
)

// peakRSS returns the most that a process had resident since resetRSS.
func peakRSS(t testing.TB, pid int) int64 {
	t.Helper()
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(raw)) {
		if rest, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			var kib int64
			if _, err := fmt.Sscanf(rest, "%d kB", &kib); err != nil {
				t.Fatal(err)
			}
			return kib << 10
		}
	}
	t.Fatalf("process %d has no VmHWM", pid)
	return 0
}

func resetRSS(t testing.TB, pid int) {
	t.Helper()
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0o200); err != nil {
		t.Fatal(err)
	}
}

// keepHeap writes a node's heap profile beside its log, for whoever looks into a failure.
func (r *testRing) keepHeap(n *testNode, what string) {
	client := adminHTTP(n)
	defer client.CloseIdleConnections()
	client.Timeout = ringPatience
	response, err := client.Get("http://node/debug/pprof/heap")
	if err != nil {
		r.t.Logf("heap profile of %s: %v", n.ID, err)
		return
	}
	defer response.Body.Close()
	path := filepath.Join(os.TempDir(), fmt.Sprintf("osteon-heap-%s-%s.pprof", n.ID, strings.ReplaceAll(what, " ", "-")))
	raw, err := io.ReadAll(response.Body)
	if err == nil {
		err = os.WriteFile(path, raw, 0o600)
	}
	r.t.Logf("heap profile of %s: %s %v", n.ID, path, err)
}

// adminHTTP returns a client for paths of the node's admin socket that node.Admin has no call for.
func adminHTTP(n *testNode) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", listen.AdminSocket(n.Dir))
		},
	}}
}
