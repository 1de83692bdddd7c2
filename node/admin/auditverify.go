package admin

import (
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/audit/replica"
	"osteon/node/config"
)

// replicaAPI verifies and backs up the audit log.
type replicaAPI struct {
	replicas *replica.Keeper
	recorder *recorder.Recorder
}

// An AcceptRequest explains the open losses of audit records.
type AcceptRequest struct {
	Reason string `json:"reason"`
}

// AcceptedLosses are the losses that one AcceptRequest has closed.
type AcceptedLosses struct {
	Losses []replica.Loss `json:"losses"`
}

func (h *replicaAPI) verify(c call) (replica.Report, error) { return h.replicas.Verify(c.ctx) }

func (h *replicaAPI) accept(c call, req AcceptRequest) (AcceptedLosses, error) {
	reason := strings.TrimSpace(req.Reason)
	if reason == "" || len(reason) > replica.ReasonBytesMax {
		return AcceptedLosses{}, fmt.Errorf("%w: give a reason of 1 to %d bytes", config.ErrUsage, replica.ReasonBytesMax)
	}
	losses, err := h.replicas.Accept(c.ctx, c.by.Name, reason)
	return AcceptedLosses{losses}, err
}

func (h *replicaAPI) backup(w *response, c call) error {
	h.recorder.Flush()
	h.replicas.CatchUp(c.ctx)
	return h.replicas.WriteBackup(c.ctx, w)
}

// VerifyAudit verifies the audit log at every live node.
func (a keyClient) VerifyAudit(ctx context.Context) (r replica.Report, err error) {
	return r, a.call(ctx, "POST", "/v1/audit/verify", nil, &r)
}

// AcceptAuditLosses records why audit records were lost, and returns the losses that were open.
func (a keyClient) AcceptAuditLosses(ctx context.Context, reason string) (l AcceptedLosses, err error) {
	return l, a.call(ctx, "POST", "/v1/audit/accept", AcceptRequest{reason}, &l)
}

// AuditBackup returns the whole audit log in plaintext. The caller encrypts it and closes it.
func (a keyClient) AuditBackup(ctx context.Context) (io.ReadCloser, error) {
	response, err := a.open(ctx, "GET", "/v1/audit/backup", nil)
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}
