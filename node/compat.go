package node

import (
	"context"
	"io"
	"time"

	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/health"
	"osteon/node/keys"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// CreateToken is member.Member.CreateToken on behalf of the system.
func (n *Node) CreateToken(ctx context.Context, site place.SiteID, valid time.Duration) (config.Token, error) {
	return n.member.CreateToken(ctx, n.member.System(), site, valid)
}

// CheckUpgrade is member.Member.CheckUpgrade.
func (n *Node) CheckUpgrade(ctx context.Context) member.Upgrade { return n.member.CheckUpgrade(ctx) }

// FinalizeUpgrade is member.Member.FinalizeUpgrade on behalf of the system.
func (n *Node) FinalizeUpgrade(ctx context.Context) (member.Upgrade, error) {
	return n.member.FinalizeUpgrade(ctx, n.member.System())
}

// Survive is safety.Assessor.Survive.
func (n *Node) Survive(ctx context.Context, weakest int) (safety.SurviveReport, error) {
	return n.assessor.Survive(ctx, weakest)
}

// WhatIf is safety.Assessor.WhatIf.
func (n *Node) WhatIf(ctx context.Context, sites, names, disks []string) (safety.WhatIfReport, error) {
	return n.assessor.WhatIf(ctx, sites, names, disks)
}

// Durability is safety.Assessor.Durability.
func (n *Node) Durability(ctx context.Context, a safety.Assumed) (safety.DurabilityReport, error) {
	return n.assessor.Durability(ctx, a)
}

// Drill is safety.Driller.Drill on behalf of the system.
func (n *Node) Drill(ctx context.Context, req safety.DrillRequest) (safety.DrillReport, error) {
	return n.driller.Drill(ctx, n.member.System(), req)
}

// Drills is safety.Driller.Drills.
func (n *Node) Drills(ctx context.Context) ([]safety.DrillReport, error) {
	return n.driller.Drills(ctx)
}

// ChangeNode is safety.Duties.ChangeNode on behalf of the system.
func (n *Node) ChangeNode(ctx context.Context, name, act string, req safety.DutyRequest) (safety.DutyResult, error) {
	return n.duties.ChangeNode(ctx, n.member.System(), name, act, req)
}

// ChangeSite is safety.Duties.ChangeSite on behalf of the system.
func (n *Node) ChangeSite(ctx context.Context, site place.SiteID, act string, req safety.DutyRequest) (safety.DutyResult, error) {
	return n.duties.ChangeSite(ctx, n.member.System(), site, act, req)
}

// DiskList is disks.Manager.List.
func (n *Node) DiskList(ctx context.Context) ([]disks.DiskReport, error) {
	return n.disks.List(ctx)
}

// AddDisk is disks.Manager.Add on behalf of the system.
func (n *Node) AddDisk(ctx context.Context, req disks.DiskRequest) (disks.AddedDisk, error) {
	return n.disks.Add(ctx, n.member.System(), req)
}

// RetireDisk is disks.Manager.Retire on behalf of the system.
func (n *Node) RetireDisk(ctx context.Context, req disks.DiskRequest) (disks.RetiredDisk, error) {
	return n.disks.Retire(ctx, n.member.System(), req)

}

// BeginKeyEpoch is keys.Keeper.BeginEpoch on behalf of the system.
func (n *Node) BeginKeyEpoch(ctx context.Context) error {
	return n.keys.BeginEpoch(ctx, n.member.System())
}

// WriteKeyTable is keys.Keeper.WriteTable. It was released with a value receiver.
func (n Node) WriteKeyTable(ctx context.Context, w io.Writer) error {
	return n.keys.WriteTable(ctx, w)
}

// CheckKeyTable is keys.Keeper.CheckTable.
func (n *Node) CheckKeyTable(ctx context.Context, r io.Reader) (keys.KeyTableCheck, error) {
	return n.keys.CheckTable(ctx, r)
}

// Certificate is keys.Keeper.Certificate.
func (n *Node) Certificate(ctx context.Context, id, uid string) (keys.SignedCertificate, error) {
	return n.keys.Certificate(ctx, id, uid)
}

// Status is health.Reporter.Status.
func (n *Node) Status(ctx context.Context) (health.Status, error) { return n.health.Status(ctx) }

// Doctor is health.Reporter.Doctor.
func (n *Node) Doctor(ctx context.Context) health.Checkup { return n.health.Doctor(ctx) }

// Study is health.Reporter.Study.
func (n *Node) Study(ctx context.Context, uid string) (health.StudyReport, error) {
	return n.health.Study(ctx, uid)
}

// Verify is health.Reporter.Verify.
func (n *Node) Verify(ctx context.Context, p catalog.Principal, uid string) (health.VerifyReport, error) {
	return n.health.Verify(ctx, p, uid)
}

// Warm has one node of a site keep hot copies of studies. It does not wait for them. Errors:
// ErrNotFound, ErrUsage, ErrRing when no node of the site is up, and those of the node.
func (n *Node) Warm(ctx context.Context, req admin.WarmRequest) ([]admin.WarmStudy, error) {
	return n.api.Warm(ctx, n.socketCaller(), req)
}

// PatientStudies lists all studies of a patient, hidden ones too.
func (n *Node) PatientStudies(ctx context.Context, patient string) ([]string, error) {
	return n.api.PatientStudies(ctx, n.socketCaller(), patient)
}

// Safeguards returns the limits on deletion; without a quorum, as this node knows them.
func (n *Node) Safeguards(ctx context.Context) (admin.Safeguards, error) {
	return n.api.Safeguards(ctx, n.socketCaller())
}
