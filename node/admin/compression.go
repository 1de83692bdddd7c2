package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/status"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/setting"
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

// A DenseRequest turns on the job that makes old packs dense.
type DenseRequest struct {
	// OlderThan is how long a study must have received nothing. Default: the age of the running job, or 90 days.
	OlderThan config.Duration `json:"older_than,omitempty"`
}

func (h *compressionAPI) dense(c call) (seal.DenseReport, error) {
	r, err := h.report(c)
	if err != nil {
		return seal.DenseReport{}, err
	}
	return h.sealer.Dense(c.ctx, cmp.Or(r.Usage, new(safety.Usage)).StoredBytes)
}

func (h *compressionAPI) startDense(c call, q DenseRequest) (seal.DenseReport, error) {
	was, err := setting.Dense.Get(h.member.Catalog())
	if err != nil && !status.IsNotFound(err) {
		return seal.DenseReport{}, err
	}
	return h.setDense(c, cmp.Or(time.Duration(q.OlderThan), was.OlderThan(), setting.DenseAfter))
}

func (h *compressionAPI) stopDense(c call) (seal.DenseReport, error) { return h.setDense(c, 0) }

func (h *compressionAPI) setDense(c call, olderThan time.Duration) (seal.DenseReport, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return seal.DenseReport{}, err
	}
	if err := h.sealer.SetDense(c.ctx, c.by, olderThan); err != nil {
		return seal.DenseReport{}, err
	}
	return h.dense(c)
}

// Dense reports what dense packs save and would save.
func (a ringClient) Dense(ctx context.Context) (r seal.DenseReport, err error) {
	return r, a.call(ctx, "GET", "/v1/compression/dense", nil, &r)
}

// StartDense turns on the job that makes old packs dense, or changes its age.
func (a ringClient) StartDense(ctx context.Context, q DenseRequest) (r seal.DenseReport, err error) {
	return r, a.call(ctx, "POST", "/v1/compression/dense/start", q, &r)
}

// StopDense turns that job off.
func (a ringClient) StopDense(ctx context.Context) (r seal.DenseReport, err error) {
	return r, a.call(ctx, "POST", "/v1/compression/dense/stop", nil, &r)
}

// StartCompression starts the job that compresses old packs, unless it runs already.
func (a ringClient) StartCompression(ctx context.Context) (r health.CompressionReport, err error) {
	return r, a.call(ctx, "POST", "/v1/compression/start", nil, &r)
}

// StopCompression stops that job.
func (a ringClient) StopCompression(ctx context.Context) (r health.CompressionReport, err error) {
	return r, a.call(ctx, "POST", "/v1/compression/stop", nil, &r)
}
