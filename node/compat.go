package node

import (
	"context"
	"io"
	"log/slog"
	"time"

	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/gossip"
	"osteon/node/health"
	"osteon/node/keys"
	"osteon/node/listen"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// This file keeps the names of release 33c290f for programs that were written against it. Each
// name forwards to the package that has the job now. Our own code may not use this file.

type (
	AEAdd             = admin.AEAdd
	AELog             = admin.AELog
	AETest            = admin.AETest
	Admin             = admin.Client
	Answer            = admin.Answer
	CA                = admin.CA
	CAAdd             = admin.CAAdd
	CommitmentLine    = admin.CommitmentLine
	Correction        = admin.Correction
	CorrectionRequest = admin.CorrectionRequest
	FetchRequest      = admin.FetchRequest
	FindRequest       = admin.FindRequest
	HTTPToken         = admin.HTTPToken
	HTTPTokenRequest  = admin.HTTPTokenRequest
	ListedAE          = admin.ListedAE
	NewHTTPToken      = admin.NewHTTPToken
	OwedStudy         = admin.OwedStudy
	Patient           = admin.Patient
	PerformedLine     = admin.PerformedLine
	Question          = admin.Question
	RemoteStudy       = admin.RemoteStudy
	RemovalRequest    = admin.RemovalRequest
	Request           = admin.Request
	RequestAnswer     = admin.RequestAnswer
	RequestRecord     = admin.RequestRecord
	Safeguards        = admin.Safeguards
	SiteTimezone      = admin.SiteTimezone
	StateReport       = admin.StateReport
	StudyLine         = admin.StudyLine
	TokenResult       = admin.TokenResult
	WarmRequest       = admin.WarmRequest
	WarmStudy         = admin.WarmStudy
	WorklistFetch     = admin.WorklistFetch
	WorklistLine      = admin.WorklistLine
	WorklistSource    = admin.WorklistSource

	AE                 = config.AE
	AETLS              = config.AETLS
	AEView             = config.AEView
	AckConfig          = config.AckConfig
	CatalogConfig      = config.CatalogConfig
	CodecConfig        = config.CodecConfig
	CommitConfig       = config.CommitConfig
	Config             = config.Config
	CopyConfig         = config.CopyConfig
	DIMSEConfig        = config.DIMSEConfig
	DIMSETLSConfig     = config.DIMSETLSConfig
	DrillConfig        = config.DrillConfig
	Duration           = config.Duration
	Env                = config.Env
	HTTPConfig         = config.HTTPConfig
	JournalConfig      = config.JournalConfig
	LinkConfig         = config.LinkConfig
	LogConfig          = config.LogConfig
	QuarantineConfig   = config.QuarantineConfig
	RepairConfig       = config.RepairConfig
	ScrubConfig        = config.ScrubConfig
	SealConfig         = config.SealConfig
	SearchConfig       = config.SearchConfig
	Token              = config.Token
	UserIdentityConfig = config.UserIdentityConfig

	AddedDisk   = disks.AddedDisk
	DiskReport  = disks.DiskReport
	DiskRequest = disks.DiskRequest
	RetiredDisk = disks.RetiredDisk

	DiskRoom        = gossip.DiskRoom
	Gossip          = gossip.Gossip
	GossipConfig    = gossip.Config
	GossipEvent     = gossip.Event
	GossipEventKind = gossip.EventKind
	GossipInfo      = gossip.Info
	GossipMember    = gossip.Member

	Checkup       = health.Checkup
	CopyReport    = health.CopyReport
	Endpoints     = health.Endpoints
	Finding       = health.Finding
	Health        = health.Health
	Job           = health.Job
	NodeStatus    = health.NodeStatus
	PackReport    = health.PackReport
	ShardReport   = health.ShardReport
	Status        = health.Status
	StudyReport   = health.StudyReport
	VerifyReport  = health.VerifyReport
	VersionReport = health.VersionReport

	Approval           = keys.Approval
	ErasedNode         = keys.ErasedNode
	ErasureCertificate = keys.ErasureCertificate
	Escrow             = keys.Escrow
	KeyTableCheck      = keys.KeyTableCheck
	Restored           = keys.Restored
	RootKeyCheck       = keys.RootKeyCheck
	SignedCertificate  = keys.SignedCertificate

	Device      = member.Device
	JoinRequest = member.JoinRequest
	JoinResult  = member.JoinResult
	Recovery    = member.Recovery
	Release     = member.Release
	Replicas    = member.Replicas
	Upgrade     = member.Upgrade

	Amount           = safety.Amount
	Assumed          = safety.Assumed
	DrillFailure     = safety.DrillFailure
	DrillReport      = safety.DrillReport
	DrillRequest     = safety.DrillRequest
	DurabilityGroup  = safety.DurabilityGroup
	DurabilityReport = safety.DurabilityReport
	DutyRequest      = safety.DutyRequest
	DutyResult       = safety.DutyResult
	Holdings         = safety.Holdings
	Preflight        = safety.Preflight
	StoredClass      = safety.StoredClass
	Survival         = safety.Survival
	SurvivePolicy    = safety.SurvivePolicy
	SurviveReport    = safety.SurviveReport
	WeakStudy        = safety.WeakStudy
	WhatIfReport     = safety.WhatIfReport
)

const (
	SourceFile = admin.SourceFile
	SourceRing = admin.SourceRing

	Off = config.Off

	GossipChanged = gossip.Changed
	GossipDown    = gossip.Down
	GossipUp      = gossip.Up

	HealthBad     = health.HealthBad
	HealthGood    = health.HealthGood
	HealthUnknown = health.HealthUnknown
	HealthWarn    = health.HealthWarn

	EscrowFile = keys.EscrowFile

	SurviveUnknown = safety.SurviveUnknown
)

var (
	ErrNotFound = config.ErrNotFound
	ErrRing     = config.ErrRing
	ErrToken    = config.ErrToken
	ErrUsage    = config.ErrUsage

	ErrServed = disks.ErrServed

	ErrNoNode        = member.ErrNoNode
	ErrNodeExists    = member.ErrNodeExists
	ErrRemoved       = member.ErrRemoved
	ErrReopen        = member.ErrReopen
	ErrRolledBack    = member.ErrRolledBack
	ErrSecondProcess = member.ErrSecondProcess
)

func Dial(dir string) *Admin { return admin.Dial(dir) }

func NewLog(w io.Writer, cfg LogConfig) (*slog.Logger, error) { return config.NewLog(w, cfg) }

func ParseToken(s string) (Token, error) { return config.ParseToken(s) }

func LoseDisk(cfg Config, env Env, req DiskRequest) (AddedDisk, error) {
	return disks.LoseDisk(cfg, env, req)
}

func BucketFree(b uint8) int64 { return gossip.BucketFree(b) }

func FreeBucket(free int64) uint8 { return gossip.FreeBucket(free) }

func OpenGossip(cfg GossipConfig) (*Gossip, error) { return gossip.Open(cfg) }

func IsRootKey(head []byte) bool { return keys.IsRootKey(head) }

// AdminSocket returns the path of the admin socket of the node in dir.
func AdminSocket(dir string) string { return listen.AdminSocket(dir) }

func Join(ctx context.Context, cfg Config, env Env, req JoinRequest) (JoinResult, error) {
	return member.Join(ctx, cfg, env, req)
}

func Enrolled(cfg Config, env Env) bool { return member.Enrolled(cfg, env) }

func ExamineRecovery(ctx context.Context, cfg Config, env Env, survivors []string) (Recovery, error) {
	return member.ExamineRecovery(ctx, cfg, env, survivors)
}

func Recover(ctx context.Context, cfg Config, env Env, survivors []string) (Recovery, error) {
	return member.Recover(ctx, cfg, env, survivors)
}

func Follow(ctx context.Context, cfg Config, env Env, epoch uint64) error {
	return member.Follow(ctx, cfg, env, epoch)
}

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
