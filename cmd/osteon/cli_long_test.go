//go:build long

package main

import (
	"testing"
	"time"
)

func TestSIGTERMDrainsInTime(t *testing.T) {
	if handed, took := drainLeader(t); handed > 3*time.Second || took > 15*time.Second {
		t.Errorf("another node led after %s, the process ended after %s; want 3s and 15s at most", handed, took)
	}
}

func TestSIGTERMEndsALoneNodeInTime(t *testing.T) {
	r, nodes := foundRing(t, t.TempDir(), "a")
	r.mustStore(&nodes[0].testNode, noiseInstance(1, 1, 1, 60_000, 5))
	if code, took := nodes[0].terminate(t); code != exitOK || took > 15*time.Second {
		t.Errorf("serve ended with exit code %d after %s; want 0 within 15s", code, took)
	}
}
