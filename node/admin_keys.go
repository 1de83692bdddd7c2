package node

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"osteon/dicomsvc/rescue"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// keyAPI serves key backups, key epochs and certificates of erasure.
type keyAPI struct {
	*Node
	member *member.Member
	cat    *catalog.Catalog
	log    *slog.Logger
}

func (h *keyAPI) exportTable(w *response, c call) error {
	err := h.WriteKeyTable(c.ctx, w)
	switch {
	case err == nil:
		h.log.Info("key table exported")
		h.noteExport(c.ctx)
	case w.started:
		h.log.Error("export of the key table broke off", "err", err)
	}
	return err
}

func (h *keyAPI) checkTable(c call, table io.Reader) (KeyTableCheck, error) {
	return h.CheckKeyTable(c.ctx, table)
}

func (h *keyAPI) checkRoot(_ call, copied io.Reader) (RootKeyCheck, error) {
	return h.checkRootKey(copied)
}

func (h *keyAPI) beginEpoch(c call) (none, error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return none{}, err
	}
	if since, err := h.cat.Uncovered(c.ctx); err != nil || since.IsZero() {
		return none{}, errors.Join(err, fmt.Errorf("%w: nothing was erased since the keys were changed", ErrUsage))
	}
	return none{}, h.BeginKeyEpoch(c.ctx)
}

func (h *keyAPI) showEscrow(call) (Escrow, error) { return h.escrow() }

func (h *keyAPI) setEscrow(c call, e Escrow) (Escrow, error) {
	if len(e.Recipients) > 0 {
		if _, err := rescue.Lock(io.Discard, e.Recipients, ""); err != nil {
			return e, fmt.Errorf("%w: %w", ErrUsage, err)
		}
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return e, err
	}
	if err := h.member.Do(c.ctx, c.by, catalog.PutSetting{Key: settingEscrow, Value: []byte(strings.Join(e.Recipients, "\n"))}); err != nil {
		return e, err
	}
	return h.showEscrow(c)
}

func (h *keyAPI) certificate(c call) (SignedCertificate, error) {
	return h.Certificate(c.ctx, c.path("id"), c.query.Get("uid"))
}

func (h *keyAPI) verifyCertificate(_ call, s SignedCertificate) (ErasureCertificate, error) {
	return h.checkCertificate(s.Statement)
}
