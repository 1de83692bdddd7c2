package admin

import "osteon/node/keys"

// A RecoveryKey is the content of a recovery key file. It is a secret.
type RecoveryKey struct {
	Text string `json:"text"`
}

func (h *keyAPI) offerRecoveryKey(call) (RecoveryKey, error) {
	text, err := h.keys.OfferRecoveryKey()
	return RecoveryKey{Text: text}, err
}

func (h *keyAPI) confirmRecoveryKey(c call, saved RecoveryKey) (keys.Escrow, error) {
	if err := h.keys.ConfirmRecoveryKey(c.ctx, c.by, saved.Text); err != nil {
		return keys.Escrow{}, err
	}
	return h.keys.Escrow()
}
