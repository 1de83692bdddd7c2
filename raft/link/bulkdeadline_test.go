package link

import (
	"context"
	"errors"
	"testing"
	"time"

	"osteon/erasure/place"
)

// A reader asks a slow holder again, but only if the error says that its own time was up.
func TestABulkStreamThatFailsAtTheDeadlineSaysSo(t *testing.T) {
	ctx, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	_, err := new(Link).openBulk(ctx, place.NodeID{1}, 0)
	if !errors.Is(err, ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
