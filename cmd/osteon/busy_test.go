package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"
)

// The nodes of parallel tests share a few cores. This file keeps that from changing their results.

const smallRingNodes = 3

// largeRings holds a token for each running ring with more than smallRingNodes nodes.
var largeRings = make(chan struct{}, runtime.GOMAXPROCS(0))

// awaitRoom waits until the cores can carry another ring of that size. The room is free again after
// vacate, or at the end of the test. A test with a large ring must start neither a second large ring
// nor parallel subtests, because the waiting tests may then block it.
func awaitRoom(t testing.TB, nodes int) (vacate func()) {
	if nodes <= smallRingNodes {
		return func() {}
	}
	largeRings <- struct{}{}
	vacate = sync.OnceFunc(func() { <-largeRings })
	t.Cleanup(vacate)
	return vacate
}

// ackWait is the setting ack.wait of a test's nodes. With the default, a node refuses a store if its
// partner needs over 2 s. A test that expects no refusal would then judge the machine's speed.
func ackWait() time.Duration {
	if judgesTime {
		return 0 // the default
	}
	return 15 * time.Second
}

// waitLongerForPartners sets ackWait for each node of osteon dev that has no configuration yet.
func waitLongerForPartners(t testing.TB, dir string, sites, nodes int) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range sites * nodes {
		path := filepath.Join(dir, fmt.Sprintf("%c%d.yaml", 'a'+i/nodes, 1+i%nodes))
		if _, err := os.Stat(path); err != nil {
			writeAckWait(t, path)
		}
	}
}

// writeAckWait writes a configuration file that sets only ackWait.
func writeAckWait(t testing.TB, path string) {
	t.Helper()
	if err := os.WriteFile(path, fmt.Appendf(nil, "ack: {wait: %s}\n", ackWait()), 0o600); err != nil {
		t.Fatal(err)
	}
}
