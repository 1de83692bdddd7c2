package keys

import (
	"errors"
	"fmt"
	"strings"

	"osteon/node/member"
	"osteon/raft/vault"
)

// EpochFault returns why audit files keep this node from destroying its old keys, or nil.
func (k *Keeper) EpochFault() error {
	if fault := k.epochFault.Load(); fault != nil {
		return *fault
	}
	return nil
}

// noteEpochFault sets EpochFault to the outcome of rewriting a directory, and returns it.
func (k *Keeper) noteEpochFault(err error, what, dir string) error {
	if err == nil {
		k.epochFault.Store(nil)
		return nil
	}
	err = fmt.Errorf("%s in %s cannot be rewritten: %w", what, k.m.Path(dir), err)
	k.epochFault.Store(&err)
	return err
}

// renewDamagedAudit encrypts the audit stores that were set aside under the present key epoch. They
// may have the only copy of some records, and an erasure removes nothing from them.
func (k *Keeper) renewDamagedAudit(before uint32) error {
	names, err := k.env.FS.List(k.m.Dir())
	for _, name := range names {
		if err == nil && strings.HasPrefix(name, member.AuditDir+".damaged.") {
			err = k.noteEpochFault(k.renewFiles(k.m.Path(name), before), "a damaged audit store", name)
		}
	}
	if err == nil {
		k.epochFault.Store(nil) // the directory may have been moved away
	}
	return err
}

// renewFiles renews the files of one directory. It skips those that no longer decrypt.
func (k *Keeper) renewFiles(dir string, before uint32) error {
	if info, err := k.env.FS.Stat(dir); err != nil || !info.IsDir() {
		return err
	}
	names, err := k.env.FS.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := k.env.FS.PathJoin(dir, name)
		switch err := k.vault.Renew(path, before); {
		case errors.Is(err, vault.ErrTampered), errors.Is(err, vault.ErrUnknownEpoch):
			k.env.Log.Warn("a file of a damaged audit store does not decrypt, and is left out of the key change", "file", path, "err", err)
		case err != nil:
			return err
		}
	}
	return nil
}
