//go:build long

package scp

import (
	"testing"
	"time"
)

func TestSilentDestinationIsGivenUpInTime(t *testing.T) {
	waiting, took := moveToSilentDestination(t)
	if waiting < 5 {
		t.Errorf("%d pending responses while the destination was silent", waiting)
	}
	if took > 10*time.Second {
		t.Errorf("it took %v", took)
	}
}
