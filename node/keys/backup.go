package keys

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/rescue"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// Restored describes the backup that a new ring was created from.
type Restored struct {
	// Ring is the one that the backup is of, Applied the index of its catalog, Made when the backup was written.
	Ring    place.RingID `json:"ring"`
	Applied uint64       `json:"applied"`
	Made    time.Time    `json:"made"`
	// Decisions were taken over. Refused says why others were not, the first refusedMax of them.
	Decisions int      `json:"decisions"`
	Refused   []string `json:"refused,omitempty"`
	// AuditEntries were taken over from the audit log.
	AuditEntries int64 `json:"audit_entries"`
	// NoIssuers and NoSites say that the backup does not record the issuers that instances got on arrival,
	// and the sites of the nodes that received them.
	NoIssuers bool `json:"no_issuers,omitempty"`
	NoSites   bool `json:"no_sites,omitempty"`
}

const refusedMax = 100

// backup is what a ring is founded from. A ring that begins with nothing has one too.
type backup struct {
	table *rescue.Table // nil: none
	rest  io.Reader     // what follows the table, once it has been read
	done  Restored
}

func openBackup(r io.Reader) (*backup, error) {
	if r == nil {
		return &backup{}, nil
	}
	r = rescue.NewBackupReader(r)
	table, err := rescue.OpenTable(r)
	if err != nil {
		return nil, fmt.Errorf("%w: read the backup: %w", config.ErrUsage, err)
	}
	if table.MACKey == nil {
		return nil, fmt.Errorf("%w: the backup is from an earlier release and has keys only, no settings; create a ring with osteon init and use the backup with osteon rescue", config.ErrUsage)
	}
	done := Restored{Ring: table.Head.Ring, Applied: table.Head.Applied, Made: table.Head.Made, NoIssuers: !table.Head.Strays, NoSites: true}
	return &backup{table: table, rest: r, done: done}, nil
}

// keys makes the keys of the new ring.
func (b *backup) keys(cfg vault.Config) (*vault.Vault, error) {
	if b.table == nil {
		return vault.Create(cfg)
	}
	return vault.CreateWith(cfg, *b.table.MACKey)
}

func (b *backup) result() *Restored {
	if b.table == nil {
		return nil
	}
	return &b.done
}

// restore has the new ring decide as the old one did.
func (b *backup) restore(ctx context.Context, m *member.Member) error {
	if b.table == nil {
		return nil
	}
	b.table.Decided = func(entry []byte) error {
		ctx, cancel := context.WithTimeout(ctx, member.CreateTimeout)
		defer cancel()
		return b.decide(ctx, m, entry)
	}
	for {
		if _, err := b.table.Next(); errors.Is(err, io.EOF) {
			// The first setting makes the outgoing queue hold its entries.
			return m.Do(ctx, m.System(), setting.Restored.Put([]string{}), setting.FormerRing.Put(b.done.Ring.String()))
		} else if err != nil {
			return fmt.Errorf("restore the decisions of the backup: %w", err)
		}
	}
}

func (b *backup) decide(ctx context.Context, m *member.Member, entry []byte) error {
	batch, err := catalog.DecodeNote(entry)
	if err != nil {
		return err
	}
	commands := slices.DeleteFunc(slices.DeleteFunc(batch.Commands, isOwn), isExpiry)
	if len(commands) == 0 {
		return nil
	}
	results, _, err := m.Catalog().Do(ctx, m.System(), commands...)
	for i, r := range results {
		if s, ok := commands[i].(catalog.PutSetting); ok && strings.HasPrefix(s.Key, setting.FormerSite.Prefix()) {
			b.done.NoSites = false
		}
		if err := r.Err(); err == nil {
			b.done.Decisions++
		} else if len(b.done.Refused) < refusedMax {
			b.done.Refused = append(b.done.Refused, fmt.Sprintf("%T: %v", commands[i], err))
		}
	}
	return err
}

// isExpiry reports whether a decision hid instances as expired. Only a rescue needs it, which
// withholds them. In the new ring it would hide an instance that somebody sends again.
func isExpiry(c catalog.Command) bool {
	r, ok := c.(catalog.Reject)
	return ok && r.Reason == catalog.RejectedAsExpired
}

// isOwn reports whether a decision is about a ring's own certificates, backups or off-ring copy, which the new one does not take over.
func isOwn(c catalog.Command) bool {
	s, ok := c.(catalog.PutSetting)
	own := []string{setting.CA.Name(), setting.CAKey.Name(), setting.KeyExports.Name(), setting.Unlinked.Name(), setting.Comparison.Name()}
	return ok && (slices.Contains(own, s.Key) || strings.HasPrefix(s.Key, catalog.SettingOfCopy) || strings.HasPrefix(s.Key, catalog.SettingOfTrust))
}
