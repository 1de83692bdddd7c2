package node

import (
	"bytes"
	"fmt"
	"io"
	"time"
)

// RootKeyCheck says what a copy of a node's root.key is worth.
type RootKeyCheck struct {
	Node string `json:"node"`
	// Opens tells that it opens the keys of this node as they are now.
	Opens bool `json:"opens"`
	// Renewed is when the node's root.key was last replaced by a change of keys; copies from before open nothing.
	Renewed time.Time `json:"renewed,omitzero"`
}

// rootKeyRenewed returns when a change of keys last replaced this node's root.key: the zero time when none did, or when the file is not there now.
func (n *Node) rootKeyRenewed() time.Time {
	if n.vault.Epochs().Oldest <= max(1, n.id.FirstKeyEpoch) {
		return time.Time{}
	}
	info, err := n.env.FS.Stat(rootKeyPath(n.cfg, n.env))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime().UTC()
}

func (n *Node) checkRootKey(copied io.Reader) (c RootKeyCheck, err error) {
	file, err := io.ReadAll(io.LimitReader(copied, 4<<10))
	if err != nil {
		return c, err
	}
	c.Node, c.Renewed = n.id.Name, n.rootKeyRenewed()
	if c.Opens, err = n.vault.OpenedBy(file); err != nil {
		return c, fmt.Errorf("%w: the file is not a copy of root.key: %w", ErrUsage, err)
	}
	return c, nil
}

// IsRootKey reports whether a file that begins so is a copy of some root.key.
func IsRootKey(head []byte) bool { return bytes.HasPrefix(head, []byte("OSTVROOT")) }
