package node

import (
	"context"
	"crypto/x509"
	"errors"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/atna"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/audit/replica"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// An auditLog is the node's store of audit records, and the job that shares them with the ring.
type auditLog struct {
	store    *audit.Store
	replicas *replica.Keeper
	recorder *recorder.Recorder
	syslog   *atna.Sender // nil if there is no repository
}

// openAudit begins a new log. It cannot fail, because care goes on without audit records: the store
// then reports the cause.
func openAudit(m *member.Member) auditLog {
	env, self, store := m.Env(), m.Self(), openAuditStore(m)
	return auditLog{store: store, replicas: replica.New(replica.Config{
		Store: store, Mesh: m.Link(), Self: self.Node, Name: self.Name, Site: self.Site,
		Nodes:         m.Topology().Placed,
		Emptied:       m.Identity().Adopted > 0 && m.Identity().Adopted == m.Identity().Boot,
		CAs:           func() []*x509.Certificate { return auditCAs(m) },
		ExpiredBefore: func() time.Time { return auditLimit(m) },
		Now:           env.Now, Rand: env.Rand, Log: env.Log, Jobs: m.Jobs(),
	})}
}

func openAuditStore(m *member.Member) *audit.Store {
	return audit.Open(audit.Config{FS: m.Vault().FS(), Dir: m.Path(member.AuditDir), Log: m.Env().Log})
}

// flush sends all records to the other nodes.
func (a auditLog) flush(ctx context.Context) {
	a.recorder.Flush()
	a.replicas.Flush(ctx)
}

// close sends the last records to the other nodes, and closes the store. A failure of the store is
// logged, and does not change how the node ends.
func (a auditLog) close(ctx context.Context, m *member.Member) {
	a.flush(context.WithoutCancel(ctx))
	err := a.store.Close()
	if err != nil {
		m.Env().Log.Error("audit store not closed cleanly", "err", err)
	}
	a.recorder.End(err)
}

// auditCAs returns the CAs whose nodes may sign checkpoints.
func auditCAs(m *member.Member) []*x509.Certificate {
	own, missing := m.CAs()
	cas, err := x509.ParseCertificates(own)
	der, unread := setting.FormerCAs.Get(m.Catalog())
	former, bad := x509.ParseCertificates(der)
	if errors.Is(unread, catalog.ErrNotFound) {
		unread = nil
	}
	if err := errors.Join(missing, err, unread, bad); err != nil {
		m.Env().Log.Warn("CAs for audit checkpoints not read", "err", err)
	}
	return append(cas, former...)
}

// auditLimit returns the time before which audit records may rightly have expired.
func auditLimit(m *member.Member) time.Time {
	retention, err := setting.AuditRetentionOf(m.Catalog())
	if err != nil {
		m.Env().Log.Warn("retention of audit records not read; using the default", "err", err)
	}
	return retention.Limit(m.Env().Now())
}
