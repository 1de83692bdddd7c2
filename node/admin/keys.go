package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"osteon/node/config"
	"osteon/node/keys"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// keyAPI serves key backups, key epochs and certificates of erasure.
type keyAPI struct {
	member *member.Member
	cat    *catalog.Catalog
	keys   *keys.Keeper
	log    *slog.Logger
}

func (h *keyAPI) exportTable(w *response, c call) error {
	err := h.keys.WriteTable(c.ctx, w)
	switch {
	case err == nil:
		h.log.Info("key table exported")
		h.keys.NoteExport(c.ctx, c.by)
	case w.started:
		h.log.Error("export of the key table interrupted", "err", err)
	}
	return err
}

func (h *keyAPI) checkTable(c call, table io.Reader) (keys.KeyTableCheck, error) {
	return h.keys.CheckTable(c.ctx, table)
}

func (h *keyAPI) checkRoot(_ call, copied io.Reader) (keys.RootKeyCheck, error) {
	return h.keys.CheckRootKey(copied)
}

func (h *keyAPI) beginEpoch(c call) (none, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return none{}, err
	}
	if since, err := h.cat.Uncovered(c.ctx); err != nil || since.IsZero() {
		return none{}, errors.Join(err, fmt.Errorf("%w: nothing was erased since the keys were changed", config.ErrUsage))
	}
	if left, err := h.awaitErased(c.ctx); err != nil || len(left) > 0 {
		return none{}, errors.Join(err, fmt.Errorf("%w: the records of %d erased studies are still being removed; "+
			"try again in a minute, and run osteon doctor if this lasts", config.ErrUsage, len(left)))
	}
	return none{}, h.keys.BeginEpoch(c.ctx, c.by)
}

// awaitErased gives the ring a moment to remove the records of erased studies, and returns the rest.
func (h *keyAPI) awaitErased(ctx context.Context) ([]catalog.ErasedStudy, error) {
	soon, cancel := context.WithTimeout(ctx, erasedWait)
	defer cancel()
	for {
		applied := h.cat.Applied()
		left, err := h.cat.ErasedStudies(ctx)
		if err != nil || len(left) == 0 || h.cat.WaitApplied(soon, applied+1) != nil {
			return left, err
		}
	}
}

func (h *keyAPI) showEscrow(call) (keys.Escrow, error) { return h.keys.Escrow() }

func (h *keyAPI) setEscrow(c call, e keys.Escrow) (keys.Escrow, error) {
	return h.keys.SetEscrow(c.ctx, c.by, e.Recipients)
}

func (h *keyAPI) certificate(c call) (keys.SignedCertificate, error) {
	return h.keys.Certificate(c.ctx, c.path("id"), c.query.Get("uid"))
}

func (h *keyAPI) verifyCertificate(_ call, s keys.SignedCertificate) (keys.ErasureCertificate, error) {
	return h.keys.CheckCertificate(s.Statement)
}
