package keys

import (
	"context"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/rescue"
	"osteon/node/config"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// An admin takes a recovery key in two steps. The ring relies on a key, and deletes its own copy, only
// after the admin has shown the saved file. A failed download therefore loses nothing.

// OfferRecoveryKey returns the text of a recovery key for an admin to save, and changes nothing. It
// is the key that Init left on this node, or else a new key.
func (k *Keeper) OfferRecoveryKey() (string, error) {
	escrow, err := k.Escrow()
	if err != nil {
		return "", err
	}
	for _, left := range k.leftRecoveryKeys() {
		if slices.Contains(escrow.Recipients, left.recipient) {
			return left.text, nil
		}
	}
	return rescue.NewRecoveryKey()
}

// ConfirmRecoveryKey adds a saved recovery key to those that open the automatic backups, and deletes
// this node's copy of it. Errors: config.ErrUsage for another kind of text, ring.ErrNoQuorum.
func (k *Keeper) ConfirmRecoveryKey(ctx context.Context, by catalog.Principal, text string) error {
	recipient, err := rescue.RecipientOf(text)
	if err != nil {
		return fmt.Errorf("%w: %w; choose the file that you downloaded", config.ErrUsage, err)
	}
	if err := k.m.CatchUp(ctx); err != nil {
		return err
	}
	err = k.cat.UpdateSetting(ctx, by, setting.Escrow.Name(), func(stored []byte) ([]byte, error) {
		recipients, err := setting.Escrow.Decode(stored)
		if err != nil {
			return nil, err
		}
		if slices.Contains(recipients, recipient) {
			return nil, catalog.ErrUnchanged
		}
		recipients = append(recipients, recipient)
		if _, err := rescue.Lock(io.Discard, recipients, ""); err != nil {
			return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
		}
		return setting.Escrow.Put(recipients).Value, nil
	})
	if err != nil {
		return err
	}
	for _, left := range k.leftRecoveryKeys() {
		if left.recipient != recipient {
			continue
		}
		if err := k.env.FS.Remove(left.path); err != nil {
			return fmt.Errorf("your file is good, but the node cannot delete its copy: %w; "+
				"delete that copy on the node", err)
		}
	}
	return nil
}

// A leftKey is a recovery key file that is still on the node.
type leftKey struct{ path, text, recipient string }

// leftRecoveryKeys skips a file that it cannot read. The health checks keep reporting such a file.
func (k *Keeper) leftRecoveryKeys() (found []leftKey) {
	besideRoot, inDir := RecoveryKeyPlaces(k.env.FS, k.m.Dir())
	for _, path := range slices.Compact([]string{besideRoot, inDir}) {
		text, err := statefile.Read(k.env.FS, path, recoveryKeyBytesMax)
		if err != nil {
			continue
		}
		if recipient, err := rescue.RecipientOf(string(text)); err == nil {
			found = append(found, leftKey{path, string(text), recipient})
		}
	}
	return found
}
