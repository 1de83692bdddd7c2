package node

import (
	"context"
	"time"

	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/backlog"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// newRecorder connects the archive's guard to the audit log. The archive is opened afterwards.
func (n *Node) newRecorder(store recorder.Store) *recorder.Recorder {
	self := n.member.Self()
	return recorder.New(recorder.Config{
		Store: store, Node: self.Name, Site: string(self.Site), Refuse: n.cfg.Audit.Refuses(), Now: n.env.Now, Log: n.env.Log,
		PatientOf: func(ctx context.Context, uid string) catalog.PatientKey {
			return patientOf(ctx, n.archive.Backlog(), uid)
		},
		Cutoff: func(ctx context.Context) (time.Time, error) {
			// One wrong clock or one outdated catalog must not remove records.
			if err := n.member.CatchUpIfLed(ctx); err != nil {
				return time.Time{}, err
			}
			now, err := n.member.Clocks().Median(ctx)
			if err != nil {
				return time.Time{}, err
			}
			retention, err := setting.AuditRetentionOf(n.member.Catalog())
			return retention.Cutoff(now), err
		},
	})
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
