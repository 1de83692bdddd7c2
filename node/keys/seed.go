package keys

import (
	"context"
	"io"

	"osteon/node/member"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// SeedConfig says what a new ring starts with.
type SeedConfig struct {
	// Backup is a key table in plaintext whose decisions the ring takes over. It may be nil.
	Backup io.Reader
	// RestoreAudit takes over the audit log, which follows the table in Backup, and notes that in done.
	RestoreAudit func(ctx context.Context, m *member.Member, log io.Reader, done *Restored) error
	// Escrow turns on the automatic key backup, for a new recovery key. RecoveryKey is the file to
	// save that key to. If it is empty, the key is only returned.
	Escrow      bool
	RecoveryKey string
	// Recipient is the public key of a recovery key that was made elsewhere. No new key is made then.
	Recipient string
}

// A Seed is the member.Seed of one new ring.
type Seed struct {
	cfg         SeedConfig
	backup      *backup
	recoveryKey string
}

// NewSeed returns a seed for member.Create.
func NewSeed(cfg SeedConfig) *Seed { return &Seed{cfg: cfg} }

// Open reads the head of the backup. It returns config.ErrUsage if a ring cannot be made from it.
func (s *Seed) Open() (err error) {
	s.backup, err = openBackup(s.cfg.Backup)
	return err
}

// CreateVault makes the keys of the new ring.
func (s *Seed) CreateVault(cfg vault.Config) (*vault.Vault, error) { return s.backup.keys(cfg) }

// Apply proposes the backup's decisions, and turns on the automatic key backup if asked to.
func (s *Seed) Apply(ctx context.Context, m *member.Member) error {
	if s.cfg.Backup != nil { // a backup that knows the rule replaces this value
		if err := m.Do(ctx, m.System(), setting.IdentityRule.Put(-setting.IdentityRuleVersion)); err != nil {
			return err
		}
	}
	err := s.backup.restore(ctx, m)
	if err == nil && s.cfg.Backup != nil && s.cfg.RestoreAudit != nil {
		err = s.cfg.RestoreAudit(ctx, m, s.backup.rest, &s.backup.done)
	}
	if err == nil && s.cfg.Escrow {
		s.recoveryKey, err = beginEscrow(ctx, m, s.cfg.RecoveryKey, s.cfg.Recipient)
	}
	return err
}

// Restored says what Apply took over. It returns nil if there was no backup.
func (s *Seed) Restored() *Restored { return s.backup.result() }

// RecoveryKey returns the recovery key that Apply has made and not saved, or "".
func (s *Seed) RecoveryKey() string { return s.recoveryKey }
