package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/textfile"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

const (
	// RecoveryKeyFile is the name under which Init saves the recovery key, unless it is given a path.
	RecoveryKeyFile = "recovery.key"

	recoveryKeyBytesMax = 64 << 10
	recoveryKeyNote     = "Move this file off this machine, into a safe or a password manager. It opens the automatic key backups: " +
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
		if kept, err = readFile(fs, path, recoveryKeyBytesMax); err == nil {
			kept, err = textfile.Decode(kept)
		}
		text = string(kept)
	}
	if err == nil {
		recipient, err = rescue.RecipientOf(text)
	}
	if err != nil {
		return "", fmt.Errorf("%w: save the recovery key to %s: %w; choose another file with --save-recovery-key", ErrUsage, path, err)
	}
	return recipient, nil
}

// recoveryKeyPlaces returns the default paths of the recovery key. The first is beside the root key,
// because an admin who keeps the root key off the data disk wants no other key on that disk either.
func recoveryKeyPlaces(cfg Config, env Env) (besideRoot, inDir string) {
	return env.FS.PathJoin(env.FS.PathDir(rootKeyPath(cfg, env)), RecoveryKeyFile), env.FS.PathJoin(cfg.Dir, RecoveryKeyFile)
}

// beginEscrow turns on the automatic key backup of a new ring, and returns the path of its recovery
// key. A ring that was restored with recipients keeps them, and gets a key only if a path is given.
func beginEscrow(ctx context.Context, c *core, given string) (path string, err error) {
	recipients, err := c.cat.Setting(settingEscrow)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return "", err
	}
	if len(recipients) > 0 && given == "" {
		return "", nil
	}
	besideRoot, inDir := recoveryKeyPlaces(c.cfg, c.env)
	path = cmp.Or(given, besideRoot)
	recipient, err := SaveRecoveryKey(c.env.FS, path)
	if err != nil && given == "" { // the root key may be on a read-only mount
		path = inDir
		recipient, err = SaveRecoveryKey(c.env.FS, path)
	}
	if err != nil {
		return "", err
	}
	if len(recipients) > 0 {
		recipient = string(recipients) + "\n" + recipient
	}
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	return path, c.do(ctx, catalog.PutSetting{Key: settingEscrow, Value: []byte(recipient)})
}
