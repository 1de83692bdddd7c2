package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc/offsite"
	"osteon/erasure"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/idp"
	"osteon/node/internal/follow"
	"osteon/node/keys"
	"osteon/node/member"
	"osteon/node/people"
	"osteon/node/safety"
	"osteon/node/statefile"
	"osteon/raft/vault"
)

// Open opens the node that cfg.Dir holds and binds its ports. The ports answer once Serve is
// called. Errors: those of member.Open.
func Open(cfg config.Config, env config.Env) (n *Node, err error) {
	for range opensMax {
		if n, err = open(cfg, env); !errors.Is(err, member.ErrReopen) {
			break
		}
	}
	return n, err
}

// opensMax bounds how often one Open tries, each time without one more damaged part.
const opensMax = 3

func open(cfg config.Config, env config.Env) (*Node, error) {
	cfg.Fill()
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuration: %w", err)
	}
	env = env.Filled()
	if err := member.CheckFinished(cfg, env); err != nil {
		return nil, err
	}
	m, err := member.Open(cfg, env)
	if err != nil {
		return nil, err
	}
	env = m.Env()
	if marker := m.Path(drainedMarker); statefile.Exists(env.FS, marker) { // the node takes stores again
		if err := errors.Join(env.FS.Remove(marker), statefile.SyncDir(env.FS, cfg.Dir)); err != nil {
			return nil, errors.Join(err, m.Close())
		}
	}
	n := &Node{cfg: cfg, env: env, member: m, registry: auth.NewRegistry(registryConfig(cfg, env, m.Catalog()))}
	n.ended = make(chan error, 1)
	n.providers = idp.NewRegistry(n.member.Catalog(), n.env)
	n.people = people.New(peopleConfig(n))
	n.registry.UsePeople(n.people)
	n.registry.UseLaunches(launches(n))
	n.follower = follow.New(m)
	n.openSafety()
	n.keys, n.presence = n.newKeeper(), n.newPresence()
	if err := n.openAuth(); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	n.audit = openAudit(m)
	n.audit.recorder = n.newRecorder(n.audit.store)
	n.audit.syslog = newSyslog(cfg.Audit.Syslog, env, n.audit, n.member.Jobs())
	if err := n.keys.OpenJournal(n.openArchive); err != nil {
		if errors.Is(err, vault.ErrUnknownEpoch) && statefile.Exists(env.FS, m.Path(member.ReplacedDir)) {
			err = fmt.Errorf("the restored backup lacks the keys of this node's journal; restore on this node if its backup is newer, or move journal/ away: %w", err)
		}
		return nil, errors.Join(m.Mend(err), n.audit.store.Close(), m.Close())
	}
	n.registry.UseOwners(n.archive.Ring().OwnerGone)
	n.backups = n.newBackups()
	n.restorer = n.newRestorer()
	n.duties = safety.NewDuties(safety.DutiesConfig{
		Assessor: n.assessor, Journal: n.archive.Backlog(), Seal: n.archive.Sealer().SealNow, Repair: n.archive.Repairer().Status,
		Callers:    func() map[string]time.Time { return n.servers.SCP().Callers() },
		FlushAudit: n.audit.flush,
	})
	if err := n.openServers(); err != nil {
		return nil, errors.Join(err, n.archive.Close(), n.audit.store.Close(), m.Close())
	}
	return n, nil
}

func (n *Node) newKeeper() *keys.Keeper {
	return keys.New(n.member, keys.Config{
		RenewJournal: func(ctx context.Context, before uint32) (int, error) {
			return n.archive.Backlog().RenewJournal(ctx, before)
		},
		CopyRemains: func(ctx context.Context, studies [][32]byte) ([]offsite.Remains, error) {
			return n.archive.Offsite().Remains(ctx, studies)
		},
		RecordRemains: func(ctx context.Context, request [16]byte) ([]string, error) {
			return n.archive.Ring().Records().Remains(ctx, request)
		},
		Backups:      func() keys.Backups { return n.backups },
		Store:        func() *erasure.Store { return n.archive.Store() },
		RewriteAudit: func(ctx context.Context) error { return n.audit.store.Rewrite(ctx) },
		WriteAudit:   func(ctx context.Context, w io.Writer) error { return n.audit.replicas.WriteBackup(ctx, w) },
		AuditEntries: func() int64 { return n.audit.replicas.Signed() },
		AuditSizes:   func() map[string]int64 { return n.audit.replicas.Sizes() },
		WriteAuditSince: func(ctx context.Context, w io.Writer, sizes map[string]int64) error {
			return n.audit.replicas.WriteBackupSince(ctx, w, sizes)
		},
	})
}

func (n *Node) newPresence() *member.Presence {
	return member.NewPresence(n.member, member.Announced{
		DIMSE: func() string { return n.servers.DIMSEAddress() }, HTTP: func() string { return n.servers.HTTPAddress() },
		Free: n.disks.Room, FreeByDisk: n.disks.Rooms,
	})
}
