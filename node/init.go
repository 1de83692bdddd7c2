package node

import (
	"context"
	"io"

	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/vault"
)

// InitRequest names a new ring and its first node.
type InitRequest struct {
	RingName, NodeName string
	Site               place.SiteID
	// Backup, when set, is a key table in plaintext: the new ring decides as that one did.
	Backup io.Reader
	// Escrow turns on the automatic key backup, for a new recovery key. RecoveryKey is the file to
	// save that key to; the default is RecoveryKeyFile beside the root key.
	Escrow      bool
	RecoveryKey string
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
	// RecoveryKey is the file with the recovery key, if Init made one. RecoveryKeyNote says what to do with it.
	RecoveryKey     string `json:"recovery_key,omitempty"`
	RecoveryKeyNote string `json:"recovery_key_note,omitempty"`
	// Restored is set where there was a backup.
	Restored *Restored `json:"restored,omitempty"`
}

// Init founds a ring in cfg.Dir, which must hold no node: ring UUID, root key, keys, CA, the first voter.
// It leaves nothing running. Errors: ErrUsage for a bad name or backup, ErrNodeExists.
func Init(ctx context.Context, cfg Config, env Env, req InitRequest) (InitResult, error) {
	env = env.Filled()
	from := &seed{req: req}
	self, err := member.Create(ctx, cfg, env, member.CreateRequest{RingName: req.RingName, NodeName: req.NodeName, Site: req.Site, Seed: from})
	if err != nil {
		return InitResult{}, err
	}
	result := InitResult{
		Ring: self.Ring, Node: self.Node, Name: self.Name, Site: self.Site,
		RootKey: member.RootKeyPath(env.FS, cfg.Dir), RootKeyNote: member.RootKeyNote,
		Restored: from.backup.result(), RecoveryKey: from.recoveryKey,
	}
	if result.RecoveryKey != "" {
		result.RecoveryKeyNote = recoveryKeyNote
	}
	return result, nil
}

// A seed gives a new ring what its InitRequest asks for: a backup's decisions and a recovery key.
type seed struct {
	req         InitRequest
	backup      *backup
	recoveryKey string // its path; empty if none was made
}

func (s *seed) Open() (err error) {
	s.backup, err = openBackup(s.req.Backup)
	return err
}

func (s *seed) CreateVault(cfg vault.Config) (*vault.Vault, error) { return s.backup.keys(cfg) }

func (s *seed) Apply(ctx context.Context, m *member.Member) error {
	c := coreOf(m, Config{Dir: m.Dir()})
	err := s.backup.restore(ctx, c)
	if err == nil && s.req.Escrow {
		s.recoveryKey, err = beginEscrow(ctx, c, s.req.RecoveryKey)
	}
	return err
}
