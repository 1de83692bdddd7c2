package dicomweb

import (
	"context"
	"errors"
	"testing"

	"osteon/dicomsvc/pixel"
)

func TestOnlyLargeFramesWaitAtTheGate(t *testing.T) {
	gate, photo := make(largeFrameGate, 1), pixel.Format{Columns: 8000, Rows: 6000, Samples: 3}
	leave, err := gate.enter(t.Context(), photo)
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := gate.enter(ended, photo); !errors.Is(err, context.Canceled) {
		t.Errorf("a second photo: got %v, want it to wait", err)
	}
	if _, err := gate.enter(ended, pixel.Format{Columns: 4096, Rows: 5625, Samples: 1}); err != nil {
		t.Errorf("a mammogram waits: %v", err)
	}
	if leave(); len(gate) != 0 {
		t.Error("the photo kept its token")
	}
}
