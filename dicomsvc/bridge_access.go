package dicomsvc

import (
	"context"
	"time"

	gate "osteon/dicomsvc/access"
	"osteon/raft/catalog"
)

type Action = gate.Action
type Policy = gate.Policy
type Directory = gate.Directory

const ActionStore = gate.Store
const ActionQuery = gate.Query
const ActionRetrieve = gate.Retrieve
const ActionCommit = gate.Commit
const ActionWorklist = gate.Worklist
const ActionMPPS = gate.MPPS
const ActionSchedule = gate.Schedule
const ActionPerform = gate.Perform
const ActionAdmin = gate.Admin
const ActionReject = gate.Reject
const ActionRestore = gate.Restore
const ActionDelete = gate.Delete
const ActionReadmit = gate.Readmit
const ActionHold = gate.Hold
const ActionErase = gate.Erase

func (a *Archive) Permits(p Principal, act Action) bool { return a.guard.Permits(p, act) }
func (a *Archive) Authorize(ctx context.Context, p Principal, act Action) error {
	return a.guard.Authorize(ctx, p, act)
}
func (a *Archive) AE(title string) (AE, bool)                          { return a.cfg.Directory.Lookup(title) }
func (a *Archive) Notified(kind Notices) []AE                          { return a.cfg.Directory.Notified(kind) }
func (a *Archive) sender(p Principal) AE                               { return a.cfg.Directory.Sender(p) }
func (a *Archive) seen(r *catalog.Reader, p Principal) *catalog.Reader { return a.guard.Reader(r, p) }
func (a *Archive) permitRead(ctx context.Context, p Principal) error {
	return a.guard.Authorize(ctx, p, gate.Retrieve)
}
func (a *Archive) permit(p Principal, act Action) (Principal, error) {
	c, err := a.guard.Begin(p, act)
	return c.Who, err
}

type access struct {
	who       Principal
	act       Action
	study     string
	instances int
	bytes     int64
	outcome   string
	began     time.Time
}

func (a *Archive) record(ctx context.Context, c *access, err error) {
	call, _ := a.guard.Begin(c.who, c.act)
	call.Began, call.Study, call.Instances, call.Bytes, call.Outcome = c.began, c.study, c.instances, c.bytes, c.outcome
	call.End(ctx, err)
}

// only returns the one element of list, "" when there are none or several.
func only(list []string) string {
	if len(list) == 1 {
		return list[0]
	}
	return ""
}
