// Package rootkey keeps a node's root key away from its disks. A TPM or a key command supplies a key
// that locks the file root.key (see vault.Lock).
//
//	keeper := rootkey.New(cfg.RootKey, env)
//	root, err := keeper.Open(ctx, path) // a *SealedError if the source is away
//	err = keeper.Move(ctx, v)           // to the configured source, if that has changed
//
// The source is needed to create, open and move the root key. A key epoch renews the root key under
// the same lock, without the source.
//
// # Labels, little-endian
//
// The label of the lock is stored in root.key. It never names a program or a device: only the
// configuration does, so that opening a directory runs nothing which the directory chose.
//
//	key command  'C' | salt [16] | check [8]
//	TPM          'T' | length of public u16 | TPMT_PUBLIC | contents of TPM2B_PRIVATE
//
// For a command, HKDF-SHA256 of its output and the salt gives the lock's key and then the check. For
// a TPM, the lock's key is random, and is sealed under the ECC storage root key of the owner hierarchy.
package rootkey

import "time"

const (
	// sourceTimeout bounds one call of a key command or one operation of a TPM.
	sourceTimeout = 30 * time.Second
	// keyBytesMin refuses output that is too short to be a key, such as a password or "null".
	keyBytesMin = 32
	// keyBytesMax bounds the output of a key command.
	keyBytesMax = 4096
	// gatePause is the time between two looks at the ring's edition while a move waits for it.
	gatePause = 2 * time.Second
	// retryPause is the time between two attempts to move.
	retryPause = 30 * time.Second
)
