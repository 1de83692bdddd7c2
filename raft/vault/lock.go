package vault

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A Lock encrypts a root key file with a key that is kept elsewhere, such as in a TPM. A renewed
// root key keeps the lock of its predecessor.
type Lock struct {
	// Label is stored in the file as it is, and tells an Unlocker how to get Key again. It holds no
	// secret, and has at most 2048 bytes.
	Label []byte
	Key   Key
}

// An Unlocker returns the key of the Lock that has this label.
type Unlocker func(label []byte) (Key, error)

const (
	lockedMagic = "OSTVLOCK"
	// lockedHeadBytes precede the label. The salt and the encrypted key come first, so that wipe
	// destroys them whatever the length of the file.
	lockedHeadBytes    = 12 + saltBytes + len(Key{}) + tagBytes
	labelBytesMax      = 2048
	lockedFileBytesMax = int64(lockedHeadBytes + labelBytesMax + checksumBytes)
)

// IsRootKeyFile reports whether head is the beginning of a root key file, locked or not.
func IsRootKeyFile(head []byte) bool {
	return bytes.HasPrefix(head, []byte(rootMagic)) || bytes.HasPrefix(head, []byte(lockedMagic))
}

func (l *Lock) validate() error {
	if l != nil && len(l.Label) > labelBytesMax {
		return fmt.Errorf("the label of the lock has %d bytes, more than %d", len(l.Label), labelBytesMax)
	}
	return nil
}

func (l *Lock) encode(root Key) []byte {
	file := append([]byte(lockedMagic), formatVersion, 0)
	file = binary.LittleEndian.AppendUint16(file, uint16(len(l.Label)))
	file = seal(file, &l.Key, root[:], append(bytes.Clone(file), l.Label...))
	return appendChecksum(append(file, l.Label...))
}

// unlock is the Unlocker that knows only this lock, which may be nil.
func (l *Lock) unlock(label []byte) (Key, error) {
	if l == nil || !bytes.Equal(label, l.Label) {
		return Key{}, fmt.Errorf("the file is locked by a TPM or a key command: %w", ErrWrongRoot)
	}
	return l.Key, nil
}

// decodeRoot returns the key in a root key file, and its lock if it has one.
func decodeRoot(file []byte, unlock Unlocker) (Key, *Lock, error) {
	if !bytes.HasPrefix(file, []byte(lockedMagic)) {
		if len(file) > rootFileBytes {
			return Key{}, nil, fmt.Errorf("longer than %d bytes: %w", rootFileBytes, ErrTampered)
		}
		body, err := checked(file, rootMagic, rootFileBytes-checksumBytes)
		if err != nil {
			return Key{}, nil, err
		}
		return Key(body[12:]), nil, nil
	}
	body, err := checked(file, lockedMagic, lockedHeadBytes)
	if err != nil {
		return Key{}, nil, err
	}
	lock := &Lock{Label: body[lockedHeadBytes:]}
	if int(binary.LittleEndian.Uint16(body[10:])) != len(lock.Label) {
		return Key{}, nil, fmt.Errorf("label of the wrong length: %w", ErrTampered)
	}
	if lock.Key, err = unlock(lock.Label); err != nil {
		return Key{}, nil, err
	}
	root, err := open(&lock.Key, body[12:lockedHeadBytes], append(bytes.Clone(body[:12]), lock.Label...))
	if err != nil {
		return Key{}, nil, fmt.Errorf("the file is locked by another key: %w", ErrWrongRoot)
	}
	return Key(root), lock, nil
}

// RootLabel returns the label of the root key's lock, or nil if the root key has no lock.
func (v *Vault) RootLabel() []byte {
	v.mu.Lock()
	defer v.mu.Unlock()
	if root, ok := v.cfg.Root.(*rootKeyFile); ok && root.lock != nil {
		return bytes.Clone(root.lock.Label)
	}
	return nil
}

// Relock replaces the root key by a new one under lock, or by a plain one if lock is nil. It wipes
// the old file, and copies of that file no longer open the vault. After a crash, OpenLockedRootKeyFile
// needs an Unlocker that knows both locks. After an error, call Relock again.
func (v *Vault) Relock(lock *Lock) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	root, ok := v.cfg.Root.(*rootKeyFile)
	if !ok {
		return fmt.Errorf("%s is not a file", v.cfg.Root.Describe())
	}
	if err := lock.validate(); err != nil {
		return err
	}
	next, err := v.renewRoot(root, lock, *v.keys.Load())
	if err != nil {
		return err
	}
	return v.place(next)
}

// renewRoot draws a root key under lock and writes the keys file with it. The caller holds v.mu,
// and calls place afterwards.
func (v *Vault) renewRoot(root *rootKeyFile, lock *Lock, keys keyring) (*rootKeyFile, error) {
	if err := v.place(root); err != nil {
		return nil, err
	}
	if err := root.there(v.cfg.FS); err != nil {
		return nil, err
	}
	if _, err := v.cfg.FS.Stat(root.path + nextSuffix); err == nil { // of an attempt that failed: it may be the one that opens the keys file
		if err := v.write(root, *v.keys.Load()); err != nil {
			return nil, err
		}
	}
	if err := root.replaceable(v.cfg.FS); err != nil {
		return nil, fmt.Errorf("the root key at %s cannot be replaced, so old keys cannot be destroyed: %w", root.path, err)
	}
	next, err := root.draw(v.cfg.FS, &v.random, lock)
	if err != nil {
		return nil, fmt.Errorf("renew the root key: %w", err)
	}
	if err := v.write(next, keys); err != nil {
		return nil, err
	}
	v.cfg.Root = next
	v.beside.Store(true)
	return next, nil
}

// OpenLockedRootKeyFile is OpenRootKeyFile for a file that may have a lock. It also fails with the
// errors of unlock, and with ErrWrongRoot if unlock returns the wrong key.
func OpenLockedRootKeyFile(fs vfs.FS, path string, unlock Unlocker) (RootKey, error) {
	k, err := readRootKeyFile(fs, path, unlock)
	if next, nerr := readRootKeyFile(fs, path+nextSuffix, unlock); nerr == nil {
		next.path, next.beside = path, true
		if err != nil { // the old one was wiped already
			k, err = &rootKeyFile{path: path, key: next.key, lock: next.lock}, nil
		}
		k.next = next
	}
	if err != nil {
		return nil, err
	}
	return k, nil
}
