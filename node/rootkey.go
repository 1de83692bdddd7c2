package node

import (
	"bytes"
	"fmt"
	"io"
	"time"
)

// rootKeyFresh is for how long a node reminds of copies of its root.key after it was renewed.
const rootKeyFresh = 30 * 24 * time.Hour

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

func (n *Node) examineKeys(note noting) {
	const remedy = "Replace your copies of this node's root.key, and check each with osteon key verify FILE."
	if at := n.rootKeyRenewed(); !at.IsZero() {
		note("root key", worse(n.env.Now().Sub(at) < rootKeyFresh, false), remedy, "replaced on %s by a key change; older copies of root.key are useless", at.Local().Format(time.DateOnly))
	}
	if erased := n.archive.Store().Journal().Stats().ErasedFiles; erased > 0 {
		note("journal", HealthWarn, "Do not restore old copies of journal/. The node fetches missing data from the other nodes.",
			"%d old segments were removed at startup, because every node has destroyed their keys", erased)
	}
}

// IsRootKey reports whether a file that begins so is a copy of some root.key.
func IsRootKey(head []byte) bool { return bytes.HasPrefix(head, []byte("OSTVROOT")) }
