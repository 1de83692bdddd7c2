package vault

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// RootKey seals the keys file. It is the seam for hardware and remote keys.
type RootKey interface {
	// Wrap seals plain, bound to aad.
	Wrap(plain, aad []byte) ([]byte, error)
	// Unwrap opens what Wrap returned for the same aad. It fails with ErrWrongRoot or ErrTampered.
	Unwrap(sealed, aad []byte) ([]byte, error)
	// Describe names the key for logs and errors, without any of its bytes.
	Describe() string
}

const (
	rootMagic      = "OSTVROOT"
	rootFileBytes  = 8 + 2 + 2 + 32 + checksumBytes
	rootSealMagic  = "OVR1"
	rootCheckBytes = 8
	rootHeadBytes  = 4 + rootCheckBytes
)

// rootKeyFile is a root key that was read from a file.
type rootKeyFile struct {
	path   string
	key    Key
	lock   *Lock        // nil: the file holds the key in plaintext
	beside bool         // its file is still called path+nextSuffix
	next   *rootKeyFile // found beside it: a renewal was interrupted
}

func (k *rootKeyFile) encode() []byte {
	if k.lock != nil {
		return k.lock.encode(k.key)
	}
	file := append([]byte(rootMagic), formatVersion, 0, 0, 0)
	return appendChecksum(append(file, k.key[:]...))
}

// CreateRootKeyFile draws a root key and writes it to a new file that only its owner may read, in a
// directory that exists. The file is durable when it returns. It fails with ErrExists.
func CreateRootKeyFile(fs vfs.FS, path string, rand io.Reader) (RootKey, error) {
	return CreateLockedRootKeyFile(fs, path, rand, nil)
}

// CreateLockedRootKeyFile is CreateRootKeyFile for a file that lock encrypts, unless lock is nil.
func CreateLockedRootKeyFile(fs vfs.FS, path string, rand io.Reader, lock *Lock) (RootKey, error) {
	if err := lock.validate(); err != nil {
		return nil, fmt.Errorf("create root key %s: %w", path, err)
	}
	k := &rootKeyFile{path: path, lock: lock}
	if _, err := io.ReadFull(rand, k.key[:]); err != nil {
		return nil, fmt.Errorf("create root key %s: %w", path, err)
	}
	if err := writeNew(fs, path, k.encode()); err != nil {
		return nil, fmt.Errorf("create root key %s: %w", path, err)
	}
	return k, nil
}

// OpenRootKeyFile reads a root key. It fails with ErrNotFound, ErrTampered or ErrVersion.
func OpenRootKeyFile(fs vfs.FS, path string) (RootKey, error) {
	return OpenLockedRootKeyFile(fs, path, (*Lock)(nil).unlock)
}

func readRootKeyFile(fs vfs.FS, path string, unlock Unlocker) (*rootKeyFile, error) {
	file, err := readFile(fs, path, lockedFileBytesMax)
	if oserror.IsNotExist(err) {
		return nil, fmt.Errorf("open root key %s: %w", path, ErrNotFound)
	}
	if err != nil {
		return nil, fmt.Errorf("open root key %s: %w", path, err)
	}
	key, lock, err := decodeRoot(file, unlock)
	if err != nil {
		return nil, fmt.Errorf("open root key %s: %w", path, err)
	}
	return &rootKeyFile{path: path, key: key, lock: lock}, nil
}

// OpenedBy reports whether a copy of a root key's file opens the keys file as it is now. Errors: ErrTampered and ErrVersion for what is no such copy.
func (v *Vault) OpenedBy(copied []byte) (bool, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	root, ok := v.cfg.Root.(*rootKeyFile)
	if !ok {
		root = &rootKeyFile{}
	}
	key, _, err := decodeRoot(copied, root.lock.unlock)
	if errors.Is(err, ErrWrongRoot) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("root key: %w", err)
	}
	return ok && root.key == key, nil
}

// Describe returns the path and a check value of the key.
func (k *rootKeyFile) Describe() string {
	check := k.check()
	return fmt.Sprintf("root key %s in file %s", hex.EncodeToString(check[:]), k.path)
}

// check identifies the key without helping to find it.
func (k *rootKeyFile) check() (c [rootCheckBytes]byte) {
	sum := keyedHash(&k.key, "osteon vault root check 1")
	copy(c[:], sum[:])
	return c
}

func (k *rootKeyFile) Wrap(plain, aad []byte) ([]byte, error) {
	check := k.check()
	b := append([]byte(rootSealMagic), check[:]...)
	return seal(b, &k.key, plain, append(bytes.Clone(b), aad...)), nil
}

func (k *rootKeyFile) Unwrap(sealed, aad []byte) ([]byte, error) {
	if len(sealed) < rootHeadBytes || string(sealed[:4]) != rootSealMagic {
		return nil, fmt.Errorf("not sealed by a root key file: %w", ErrWrongRoot)
	}
	head := sealed[:rootHeadBytes]
	if check := k.check(); !bytes.Equal(head[4:], check[:]) {
		return nil, fmt.Errorf("needs root key %s: %w", hex.EncodeToString(head[4:]), ErrWrongRoot)
	}
	plain, err := open(&k.key, sealed[rootHeadBytes:], append(bytes.Clone(head), aad...))
	if err != nil {
		return nil, ErrTampered
	}
	return plain, nil
}

// WriteSecret writes a new file that only its owner may read, in a directory that exists. The file is
// durable when it returns. It fails with ErrExists.
func WriteSecret(fs vfs.FS, path string, content []byte) error { return writeNew(fs, path, content) }
