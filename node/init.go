package node

import (
	"context"
	"io"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/keys"
	"osteon/node/member"
)

// InitRequest names a new ring and its first node.
type InitRequest struct {
	RingName, NodeName string
	Site               place.SiteID
	// Backup, when set, is a key table in plaintext: the new ring decides as that one did.
	Backup io.Reader
	// Escrow turns on the automatic key backup, for a new recovery key. RecoveryKey is the file to
	// save that key to. If it is empty, the key is only returned.
	Escrow      bool
	RecoveryKey string
	// Recipient is the public key of a recovery key that was made elsewhere. No new key is made then.
	Recipient string
}

// InitResult says what Init made.
type InitResult struct {
	Ring    place.RingID `json:"ring"`
	Node    place.NodeID `json:"node"`
	Name    string       `json:"name"`
	Site    place.SiteID `json:"site"`
	RootKey string       `json:"root_key"`
	// RootKeyNote says what the root key file does not protect against.
	RootKeyNote string `json:"root_key_note"`
	// RecoveryKey is the file with the recovery key. Without such a file, RecoveryKeyText is the only copy
	// of the key. RecoveryKeyNote says what to do with either.
	RecoveryKey     string `json:"recovery_key,omitempty"`
	RecoveryKeyText string `json:"recovery_key_text,omitempty"`
	RecoveryKeyNote string `json:"recovery_key_note,omitempty"`
	// Restored is set where there was a backup.
	Restored *keys.Restored `json:"restored,omitempty"`
}

// Init creates a ring in cfg.Dir, which must hold no node. It makes the ring ID, the root key, the
// vault and the CA, with this node as the only voter. It leaves nothing running. Errors:
// config.ErrUsage for a bad name or backup, member.ErrNodeExists.
func Init(ctx context.Context, cfg config.Config, env config.Env, req InitRequest) (InitResult, error) {
	env = env.Filled()
	from := keys.NewSeed(keys.SeedConfig{Backup: req.Backup, RestoreAudit: restoreAudit, Escrow: req.Escrow, RecoveryKey: req.RecoveryKey, Recipient: req.Recipient})
	self, err := member.Create(ctx, cfg, env, member.CreateRequest{RingName: req.RingName, NodeName: req.NodeName, Site: req.Site, Seed: from})
	if err != nil {
		return InitResult{}, err
	}
	result := InitResult{
		Ring: self.Ring, Node: self.Node, Name: self.Name, Site: self.Site,
		RootKey: member.RootKeyPath(env.FS, cfg.Dir), RootKeyNote: member.NoteOnRootKey(cfg),
		Restored: from.Restored(), RecoveryKey: req.RecoveryKey, RecoveryKeyText: from.RecoveryKey(),
	}
	if result.RecoveryKey+result.RecoveryKeyText != "" {
		result.RecoveryKeyNote = keys.RecoveryKeyNote
	}
	return result, nil
}
