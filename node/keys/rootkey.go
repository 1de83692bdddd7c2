package keys

import (
	"fmt"
	"io"
	"time"

	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/vault"
)

// A RootKeyCheck says whether a copy of a node's root.key is still valid.
type RootKeyCheck struct {
	Node string `json:"node"`
	// Opens tells that it opens the keys of this node as they are now.
	Opens bool `json:"opens"`
	// Renewed is when the node's root.key was last replaced by a change of keys; copies from before open nothing.
	Renewed time.Time `json:"renewed,omitzero"`
}

// RootKeyRenewed returns when a key change last replaced this node's root.key. It returns the zero
// time if that never happened or the file is missing.
func (k *Keeper) RootKeyRenewed() time.Time {
	if k.vault.Epochs().Oldest <= max(1, k.self.FirstKeyEpoch) {
		return time.Time{}
	}
	info, err := k.env.FS.Stat(member.RootKeyPath(k.env.FS, k.m.Dir()))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime().UTC()
}

// CheckRootKey reports whether a copy of root.key opens this node's current keys. It returns
// config.ErrUsage if the file is no root key.
func (k *Keeper) CheckRootKey(copied io.Reader) (c RootKeyCheck, err error) {
	file, err := io.ReadAll(io.LimitReader(copied, 4<<10))
	if err != nil {
		return c, err
	}
	c.Node, c.Renewed = k.self.Name, k.RootKeyRenewed()
	if c.Opens, err = k.vault.OpenedBy(file); err != nil {
		return c, fmt.Errorf("%w: the file is not a copy of root.key: %w", config.ErrUsage, err)
	}
	return c, nil
}

// IsRootKey reports whether head is the beginning of a root.key file.
func IsRootKey(head []byte) bool { return vault.IsRootKeyFile(head) }
