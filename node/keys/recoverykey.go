package keys

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/textfile"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

const (
	// RecoveryKeyFile is the name under which releases up to 1.0.0 left the recovery key on the node.
	RecoveryKeyFile = "recovery.key"

	recoveryKeyBytesMax = 64 << 10

	// RecoveryKeyNote tells the admin what to do with a new recovery key.
	RecoveryKeyNote = "Keep it off this machine, in a safe or a password manager. It opens the automatic key backups: " +
		"give it as --identity to osteon rescue, restore and key verify. The ring does not need it to run."
)

// SaveRecoveryKey writes a new recovery key to a file that only its owner can read, and returns its
// public key. A recovery key that is already there is kept and used, so a command can be repeated.
func SaveRecoveryKey(fs vfs.FS, path string) (recipient string, err error) {
	text, err := rescue.NewRecoveryKey()
	if err != nil {
		return "", err
	}
	if err = vault.WriteSecret(fs, path, []byte(text)); errors.Is(err, vault.ErrExists) {
		var kept []byte
		if kept, err = statefile.Read(fs, path, recoveryKeyBytesMax); err == nil {
			kept, err = textfile.Decode(kept)
		}
		text = string(kept)
	}
	if err == nil {
		recipient, err = rescue.RecipientOf(text)
	}
	if err != nil {
		return "", fmt.Errorf("%w: save the recovery key to %s: %w; choose another file with --save-recovery-key", config.ErrUsage, path, err)
	}
	return recipient, nil
}

// RecoveryKeyPlaces returns the paths at which a RecoveryKeyFile may lie.
func RecoveryKeyPlaces(fs vfs.FS, dir string) (besideRoot, inDir string) {
	return fs.PathJoin(fs.PathDir(member.RootKeyPath(fs, dir)), RecoveryKeyFile), fs.PathJoin(dir, RecoveryKeyFile)
}

// beginEscrow turns on the automatic key backup of a new ring. It saves the recovery key to a path,
// or else returns it. It makes none if it is given a recipient. A ring that was restored with recipients keeps
// them, and gets a key only with a path.
func beginEscrow(ctx context.Context, m *member.Member, path, recipient string) (text string, err error) {
	recipients, unread := setting.Escrow.Get(m.Catalog())
	if unread != nil && !errors.Is(unread, catalog.ErrNotFound) {
		return "", unread
	}
	switch {
	case recipient != "":
	case path != "": // this file is the caller's, even if root acts as the node's user
		recipient, err = SaveRecoveryKey(vfs.Root(m.Env().FS), path)
	case len(recipients) > 0:
		return "", nil
	default:
		if text, err = rescue.NewRecoveryKey(); err == nil {
			recipient, err = rescue.RecipientOf(text)
		}
	}
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, member.CreateTimeout)
	defer cancel()
	return text, m.Do(ctx, m.System(), setting.Escrow.Put(append(recipients, recipient)))
}
