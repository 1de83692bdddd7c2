package dicomweb

import (
	"context"

	"osteon/dicomsvc/pixel"
)

// A largeFrameGate holds a token for each large frame that is being decoded or encoded. A request
// enters it before it takes a painter, so a queue of photos leaves painters free for other images.
type largeFrameGate chan struct{}

// enter waits for a token if frames of this format are large. The caller must call leave.
func (g largeFrameGate) enter(ctx context.Context, f pixel.Format) (leave func(), err error) {
	if f.SamplesPerFrame() <= largeFrameSamples {
		return func() {}, nil
	}
	select {
	case g <- struct{}{}:
		return func() { <-g }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
