package keys

import (
	"cmp"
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
	// RecoveryKeyFile is the name under which Init saves the recovery key, unless it is given a path.
	RecoveryKeyFile = "recovery.key"

	recoveryKeyBytesMax = 64 << 10

	// RecoveryKeyNote tells the admin what to do with a new recovery key.
	RecoveryKeyNote = "Move this file off this machine, into a safe or a password manager. It opens the automatic key backups: " +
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

// RecoveryKeyPlaces returns the default paths of the recovery key. The first is beside the root key,
// because an admin who keeps the root key off the data disk wants no other key on that disk either.
func RecoveryKeyPlaces(fs vfs.FS, dir string) (besideRoot, inDir string) {
	return fs.PathJoin(fs.PathDir(member.RootKeyPath(fs, dir)), RecoveryKeyFile), fs.PathJoin(dir, RecoveryKeyFile)
}

// beginEscrow turns on the automatic key backup of a new ring, and returns the path of its recovery
// key. A ring that was restored with recipients keeps them, and gets a key only if a path is given.
func beginEscrow(ctx context.Context, m *member.Member, given string) (path string, err error) {
	recipients, err := setting.Escrow.Get(m.Catalog())
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return "", err
	}
	if len(recipients) > 0 && given == "" {
		return "", nil
	}
	besideRoot, inDir := RecoveryKeyPlaces(m.Env().FS, m.Dir())
	path = cmp.Or(given, besideRoot)
	fs := m.Env().FS
	if given != "" { // this file is the caller's, even if root acts as the node's user
		fs = vfs.Root(fs)
	}
	recipient, err := SaveRecoveryKey(fs, path)
	if err != nil && given == "" { // the root key may be on a read-only mount
		path = inDir
		recipient, err = SaveRecoveryKey(m.Env().FS, path)
	}
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, member.CreateTimeout)
	defer cancel()
	return path, m.Do(ctx, m.System(), setting.Escrow.Put(append(recipients, recipient)))
}
