package admin

import (
	"context"
	"fmt"

	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/status"
	"osteon/node/health"
	"osteon/node/member"
)

// compressionAPI serves the compression ratio and the job that compresses old packs.
type compressionAPI struct {
	member *member.Member
	health *health.Reporter
	sealer *seal.Sealer
}

func (h *compressionAPI) report(c call) (health.CompressionReport, error) {
	return h.health.Compression(c.ctx)
}

func (h *compressionAPI) start(c call) (health.CompressionReport, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return health.CompressionReport{}, err
	}
	r, err := h.report(c)
	switch {
	case err != nil:
		return r, err
	case r.Usage == nil:
		return r, fmt.Errorf("%w: this node has just started and is still counting the packs; try again in a minute", status.ErrConflict)
	}
	if err := h.sealer.StartCompression(c.ctx, c.by, r.Usage.UncompressedBytes); err != nil {
		return r, err
	}
	return h.report(c)
}

func (h *compressionAPI) stop(c call) (health.CompressionReport, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return health.CompressionReport{}, err
	}
	if err := h.sealer.StopCompression(c.ctx, c.by); err != nil {
		return health.CompressionReport{}, err
	}
	return h.report(c)
}

// StartCompression starts the job that compresses old packs, unless it runs already.
func (a ringClient) StartCompression(ctx context.Context) (r health.CompressionReport, err error) {
	return r, a.call(ctx, "POST", "/v1/compression/start", nil, &r)
}

// StopCompression stops that job.
func (a ringClient) StopCompression(ctx context.Context) (r health.CompressionReport, err error) {
	return r, a.call(ctx, "POST", "/v1/compression/stop", nil, &r)
}
