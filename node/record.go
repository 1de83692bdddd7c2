package node

import (
	"context"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// gapMarker is an empty file in the node's directory. It exists while audit records wait in memory.
const gapMarker = "audit.gap"

// newRecorder connects the archive's guard to the audit log. The archive is opened afterwards.
func (n *Node) newRecorder(store *audit.Store) *recorder.Recorder {
	self, fs, marker := n.member.Self(), n.member.Env().FS, n.member.Path(gapMarker)
	return recorder.New(recorder.Config{
		Store: store, Node: self.Name, Site: string(self.Site), Refuse: n.cfg.Audit.Refuses(), Now: n.env.Now, Log: n.env.Log,
		Jobs: n.member.Jobs(), KeepQueries: n.cfg.Audit.Syslog.To != "",
		Unwritten: store.Unwritten, HandOver: n.audit.replicas.HandOver,
		IsLeaving: func() bool { return n.duties != nil && n.duties.IsLeaving() },
		PatientOf: func(ctx context.Context, uid string) catalog.PatientKey {
			return patientOf(ctx, n.archive.Backlog(), uid)
		},
		Marked: statefile.Exists(fs, marker),
		Mark: func(set bool) error {
			if set {
				return statefile.Write(fs, marker, nil)
			}
			return fs.RemoveAll(marker)
		},
		Cutoff: func(ctx context.Context) (time.Time, time.Time, error) {
			// One wrong clock or one outdated catalog must not remove records.
			if err := n.member.CatchUpIfLed(ctx); err != nil {
				return time.Time{}, time.Time{}, err
			}
			now, err := n.member.Clocks().Median(ctx)
			if err != nil {
				return time.Time{}, time.Time{}, err
			}
			retention, err := setting.AuditRetentionOf(n.member.Catalog())
			return now, retention.Cutoff(now), err
		},
	})
}

// recordDeletions adds each study that leaves the catalog to the audit log, until ctx ends.
func recordDeletions(ctx context.Context, m *member.Member, ring *cluster.View, store *audit.Store) {
	self := m.Self()
	ring.Run(ctx, recorder.Deletions(recorder.DeletionsConfig{
		Store: store, Catalog: m.Catalog(), Ring: ring,
		Self: self.Node, Node: self.Name, Site: string(self.Site), Now: m.Env().Now,
	}))
}

// patientOf returns the patient of a study that is in the catalog or waits for it, else the zero value.
func patientOf(ctx context.Context, queue *backlog.Queue, uid string) catalog.PatientKey {
	r, done, err := queue.ReaderOf(ctx, backlog.OutlineOf(uid))
	if err != nil {
		return catalog.PatientKey{}
	}
	defer done()
	study, err := r.Study(ctx, uid)
	if err != nil {
		return catalog.PatientKey{}
	}
	return study.PatientKey
}
