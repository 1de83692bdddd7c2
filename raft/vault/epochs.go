package vault

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/plant"
)

// To make what was erased unreadable in every old copy, the ring begins a new epoch, has everything that lives written anew under its KEK, and
// destroys the older ones. The root key is renewed with that: old copies of the keys file hold the destroyed KEKs, and only the destroyed root
// key opens them.

// Epochs are the KEK epochs that a vault has.
type Epochs struct {
	Oldest, Newest uint32
	Using          uint32 // wraps new keys
}

// Epochs returns which KEK epochs there are. While the old root key is not wiped, old copies of the keys file give one more.
func (v *Vault) Epochs() Epochs {
	keys := v.keys.Load()
	e := Epochs{Oldest: keys.epochs[0].number, Newest: keys.newest().number, Using: v.current().number}
	if v.beside.Load() {
		e.Oldest--
	}
	return e
}

// EpochCheck returns a value by which nodes compare the KEK of an epoch without showing it; false when there is none.
func (v *Vault) EpochCheck(number uint32) (check [32]byte, ok bool) {
	kek := v.keys.Load().find(number)
	if kek == nil {
		return check, false
	}
	return keyedHash(kek, "osteon vault epoch check 1"), true
}

// Draw makes the KEK of an epoch later than after, durably, and returns its number; one that it has and nobody uses will do. Nothing is wrapped
// by it before Use.
func (v *Vault) Draw(after uint32) (number uint32, err error) {
	if e := v.Epochs(); e.Newest > max(after, e.Using) {
		return e.Newest, nil
	}
	e := epoch{}
	if err := v.random.read(e.kek[:]); err != nil {
		return 0, fmt.Errorf("draw KEK: %w", err)
	}
	err = v.change(func(keys *keyring) error {
		e.number = max(after, keys.newest().number) + 1
		keys.epochs = append(keys.epochs, e)
		return nil
	})
	return e.number, err
}

// Adopt takes the KEK of an epoch, and those before it that are missing here, from the EpochBundle of another node of the ring, if it is the one of
// that check, durably. A KEK of the same number, or a later one, that was never used gives way. ErrUnknownEpoch when the bundle has it not.
func (v *Vault) Adopt(bundle []byte, number uint32, check [32]byte) error {
	theirs, err := decodeBundle(bundle)
	if err != nil {
		return err
	}
	e := theirs.epoch(number)
	if theirs.ring != v.ring || e == nil || keyedHash(&e.kek, "osteon vault epoch check 1") != check {
		return fmt.Errorf("adopt epoch %d: %w", number, ErrUnknownEpoch)
	}
	return v.change(func(keys *keyring) error {
		v.dropUnused(keys)
		newest := keys.newest().number
		if newest >= number {
			return fmt.Errorf("adopt epoch %d after %d: %w", number, newest, ErrUnknownEpoch)
		}
		for _, e := range theirs.epochs {
			if e.number > newest && e.number <= number {
				keys.epochs = append(keys.epochs, e)
			}
		}
		return nil
	})
}

// Complete takes the KEKs that are missing here from the EpochBundle of another node of the ring, durably: somebody put an older keys file back. What is
// in use stays so. ErrUnknownEpoch when the bundle has none of them, as that of a node whose keys are as old.
func (v *Vault) Complete(bundle []byte) error {
	theirs, err := decodeBundle(bundle)
	if err != nil {
		return err
	}
	if theirs.ring != v.ring {
		return fmt.Errorf("complete keys: %w", ErrWrongRing)
	}
	return v.change(func(keys *keyring) error {
		had := len(keys.epochs)
		for _, e := range theirs.epochs {
			if keys.epoch(e.number) == nil {
				keys.epochs = append(keys.epochs, e)
			}
		}
		if len(keys.epochs) == had {
			return fmt.Errorf("complete keys: the other node has no more: %w", ErrUnknownEpoch)
		}
		slices.SortFunc(keys.epochs, func(a, b epoch) int { return cmp.Compare(a.number, b.number) })
		return nil
	})
}

// dropUnused removes the epochs behind the one in use.
func (v *Vault) dropUnused(keys *keyring) {
	using := v.current().number
	keys.epochs = slices.DeleteFunc(keys.epochs, func(e epoch) bool { return e.number > using })
}

// Use has new keys wrapped by an epoch from now on. Who opens the vault again says so in Config.Epoch, so it is noted there first. A vault
// without that epoch goes on with the one before.
func (v *Vault) Use(number uint32) { v.using.Store(number) }

// Forget destroys the KEKs of all epochs before one, and the root key with them where it is a file. What only they open is lost for ever. The
// caller has seen to it that nothing living is. When it fails, as where the root key's file cannot be written, it is to be repeated.
func (v *Vault) Forget(before uint32) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.current().number < before {
		return fmt.Errorf("forget epochs before %d: %w: the one in use is older", before, ErrUnknownEpoch)
	}
	keys := *v.keys.Load()
	keys.epochs = slices.DeleteFunc(slices.Clone(keys.epochs), func(e epoch) bool { return e.number < before && !plant.Is(plant.OldKeysKept) })
	root, _ := v.cfg.Root.(*rootKeyFile)
	if len(keys.epochs) < len(v.keys.Load().epochs) {
		var err error
		if root != nil {
			root, err = v.renewRoot(root, root.lock, keys)
		} else {
			err = v.write(v.cfg.Root, keys)
		}
		if err != nil {
			return err
		}
		v.keys.Store(&keys)
	}
	if root == nil {
		return nil
	}
	return v.place(root)
}

// place gives the root key its name, if a renewal did not get so far.
func (v *Vault) place(root *rootKeyFile) error {
	if !root.beside {
		return nil
	}
	if err := root.place(v.cfg.FS); err != nil {
		return fmt.Errorf("put the new root key in place of the old one: %w", err)
	}
	v.beside.Store(false)
	return nil
}

// change replaces the keys durably by what f makes of a copy.
func (v *Vault) change(f func(*keyring) error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.using.CompareAndSwap(0, v.current().number) // which stays in use when another one comes
	keys := *v.keys.Load()
	keys.epochs = slices.Clone(keys.epochs)
	if err := f(&keys); err != nil {
		return err
	}
	if len(keys.epochs) > epochsMax {
		return fmt.Errorf("more than %d key epochs: a node has not destroyed its old keys; start or remove the nodes that are down", epochsMax)
	}
	if err := v.write(v.cfg.Root, keys); err != nil {
		return err
	}
	v.keys.Store(&keys)
	return nil
}

func (v *Vault) write(root RootKey, keys keyring) error {
	file, err := encodeKeysFile(root, keys)
	if err == nil {
		err = replace(v.cfg.FS, v.cfg.keysPath(), file)
	}
	if err != nil {
		return fmt.Errorf("write keys %s: %w", v.cfg.keysPath(), err)
	}
	return nil
}

// nextSuffix names the file of a root key that is about to replace another.
const nextSuffix = ".next"

// draw makes a new root key beside the present one, durably.
func (k *rootKeyFile) draw(fs vfs.FS, rand *randomness, lock *Lock) (*rootKeyFile, error) {
	if err := fs.Remove(k.path + nextSuffix); err != nil && !oserror.IsNotExist(err) {
		return nil, err
	}
	next := &rootKeyFile{path: k.path, lock: lock, beside: true}
	if err := rand.read(next.key[:]); err != nil {
		return nil, err
	}
	return next, writeNew(fs, k.path+nextSuffix, next.encode())
}

// there returns nil when the file of the root key in force can be read under its name. It may be on a medium that is plugged in only when the node
// starts: a new key written to where that medium was would be lost, and with it everything.
func (k *rootKeyFile) there(fs vfs.FS) error {
	found, err := readRootKeyFile(fs, k.path, k.lock.unlock)
	if err == nil && found.key != k.key {
		err = ErrWrongRoot
	}
	if err != nil {
		return fmt.Errorf("the root key in force is not at %s: plug in its medium, or old keys cannot be destroyed: %w", k.path, err)
	}
	return nil
}

// replaceable returns nil when the file of the root key in force can be overwritten and replaced, which it shows by doing so with the same key.
// Otherwise a new root key would seal the keys before the old one turns out to stay: a mount point, or a file of somebody else.
func (k *rootKeyFile) replaceable(fs vfs.FS) error {
	old, err := fs.OpenReadWrite(k.path, writeCategory)
	if err != nil {
		return err
	}
	if err := replace(fs, k.path, k.encode()); err != nil {
		return errors.Join(err, old.Close())
	}
	return wipe(old, nil) // which has no name any more
}

// place wipes the old root key's file and gives its name to this one, unless an attempt before did.
func (k *rootKeyFile) place(fs vfs.FS) error {
	next, err := readRootKeyFile(fs, k.path+nextSuffix, k.lock.unlock)
	if err != nil || next.key != k.key {
		if err := k.there(fs); err != nil {
			return err
		}
	} else if _, err := fs.Stat(k.path); err != nil && !oserror.IsNotExist(err) {
		return err
	} else {
		if err == nil {
			if err := wipe(fs.OpenReadWrite(k.path, writeCategory)); err != nil {
				return err
			}
		}
		if err := fs.Rename(k.path+nextSuffix, k.path); err != nil {
			return err
		}
	}
	if err := syncDir(fs, fs.PathDir(k.path)); err != nil {
		return err
	}
	k.beside = false
	return nil
}

// wipe overwrites a root key's file that was opened, and closes it.
func wipe(f vfs.File, err error) error {
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, rootFileBytes), 0)
	return errors.Join(err, f.Sync(), f.Close())
}

// settle ends a renewal of the root key that was interrupted: the keys file says which of the two is in force. keys and err are what the first
// gave.
func (k *rootKeyFile) settle(cfg *Config, keys keyring, err error, file []byte) (keyring, error) {
	switch {
	case k.next == nil:
		return keys, err
	case err == nil && k.key != k.next.key:
		_ = cfg.FS.Remove(k.path + nextSuffix) // it opens nothing, and the next renewal removes it
		return keys, nil
	case err != nil:
		if keys, err = decodeKeysFile(k.next, cfg.Ring, file); err != nil {
			return keys, err
		}
	}
	cfg.Root = k.next
	_ = k.next.place(cfg.FS) // Forget does it otherwise; until then its file beside the old one opens the vault
	return keys, nil
}

// Renew writes an encrypted file that nobody changes anew, under a key of its own, if an older epoch than before wraps that of the present
// one. Who has it open goes on reading the old one.
func (v *Vault) Renew(name string, before uint32) error {
	number, body, err := v.FileEpoch(name)
	if err != nil || !body || number >= before {
		return err
	}
	fs := v.fs
	scratch := name + ".renewed"
	from, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer from.Close() // opened for reading: nothing to lose
	to, err := fs.Create(scratch, writeCategory)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	if err = errors.Join(err, to.Sync(), to.Close()); err != nil {
		return errors.Join(fmt.Errorf("renew %s: %w", name, err), fs.Remove(scratch))
	}
	return errors.Join(fs.Rename(scratch, name), syncDir(v.cfg.FS, v.cfg.FS.PathDir(name)))
}

// FileEpoch returns the epoch whose KEK wraps the key of an encrypted file, and whether the file has a body. Of what is not encrypted by FS it
// returns no body.
func (v *Vault) FileEpoch(name string) (number uint32, body bool, err error) {
	f, err := v.cfg.FS.Open(name)
	if err != nil {
		return 0, false, err
	}
	defer f.Close() // opened for reading: nothing to lose
	header := make([]byte, headerBytes)
	if _, err := io.ReadFull(f, header); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return 0, false, nil
	} else if err != nil {
		return 0, false, err
	}
	info, err := f.Stat()
	if err != nil || info.Size() <= headerBytes || !bytes.HasPrefix(header, []byte(fileMagic)) {
		return 0, false, err
	}
	wrapped, err := parseHeader(header)
	if err != nil {
		return 0, false, err
	}
	number, _ = wrapped.Epoch()
	return number, true, nil
}
