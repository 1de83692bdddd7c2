package dicomsvc

import (
	"context"
	"io"
	"iter"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/repair"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/dicomsvc/workflow"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// This file keeps the names of release 33c290f for programs that were written against it. Each
// name forwards to the package that has the job now. Our own code may not use this file.

type (
	Action    = access.Action
	Directory = access.Directory
	Policy    = access.Policy

	AE            = catalog.AE
	ChangeKind    = catalog.ChangeKind
	Notices       = catalog.Notices
	PrincipalKind = catalog.PrincipalKind
	Study         = catalog.Study

	CommitmentRequest = commitment.Request
	OpenCommitment    = commitment.OpenRequest

	Answer          = curate.Answer
	Decision        = curate.Decision
	Difference      = curate.Difference
	Expired         = curate.Expired
	Hold            = curate.Hold
	LegalSource     = curate.LegalSource
	Removal         = curate.Removal
	RetentionPreset = curate.RetentionPreset
	RetentionRule   = curate.RetentionRule

	Delivery     = exchange.Delivery
	FetchRequest = exchange.FetchRequest
	Fetched      = exchange.Fetched
	NotFetched   = exchange.NotFetched

	Outcome    = ingest.Outcome
	Poisoned   = ingest.Poisoned
	PutRequest = ingest.PutRequest
	PutResult  = ingest.PutResult

	Stats = load.Stats

	Call = notify.Call

	CopyPolicy  = offsite.Policy
	CopyRemains = offsite.Remains
	CopyStatus  = offsite.Status

	Selection = query.Selection

	RepairPolicy = repair.Policy
	RepairStatus = repair.Status
	ScrubPolicy  = repair.ScrubPolicy
	ScrubStatus  = repair.ScrubStatus

	Described = retrieve.Described
	Instance  = retrieve.Instance
	Object    = retrieve.Object
	Survivors = retrieve.Survivors

	HotStatus  = seal.HotStatus
	SealPolicy = seal.Policy

	SurviveRule = setting.SurviveRule

	Rewritten = transform.Rewritten
	Stored    = transform.Stored
	Swapper   = transform.Swapper

	AttributeFault  = workflow.AttributeFault
	FetchedWorklist = workflow.FetchedWorklist
	PerformedLine   = workflow.PerformedLine
	PerformedStep   = workflow.PerformedStep
	WorkitemEvent   = workflow.WorkitemEvent
	WorkitemStatus  = workflow.WorkitemStatus
	WorklistItem    = workflow.WorklistItem
)

const (
	ActionAdmin    = access.Admin
	ActionCommit   = access.Commit
	ActionDelete   = access.Delete
	ActionErase    = access.Erase
	ActionHold     = access.Hold
	ActionMPPS     = access.MPPS
	ActionPerform  = access.Perform
	ActionQuery    = access.Query
	ActionReadmit  = access.Readmit
	ActionReject   = access.Reject
	ActionRestore  = access.Restore
	ActionRetrieve = access.Retrieve
	ActionSchedule = access.Schedule
	ActionStore    = access.Store
	ActionWorklist = access.Worklist

	NoticeCommitment = catalog.NoticeCommitment
	NoticeIAN        = catalog.NoticeIAN
	NoticeMPPS       = catalog.NoticeMPPS
	NoticeRejection  = catalog.NoticeRejection
	NoticeStudies    = catalog.NoticeStudies
	PrincipalNode    = catalog.PrincipalNode
	PrincipalPerson  = catalog.PrincipalPerson

	AnswerBoth  = curate.AnswerBoth
	AnswerKeep  = curate.AnswerKeep
	AnswerServe = curate.AnswerServe

	FetchByGet  = exchange.FetchByGet
	FetchByMove = exchange.FetchByMove

	OutcomeFurtherVersion = ingest.OutcomeFurtherVersion
	OutcomeIdentical      = ingest.OutcomeIdentical
	OutcomeLimbo          = ingest.OutcomeLimbo
	OutcomeRejected       = ingest.OutcomeRejected
	OutcomeStored         = ingest.OutcomeStored

	StatusCannotUnderstand = status.CannotUnderstand
	StatusCoerced          = status.Coerced
	StatusDuplicate        = status.Duplicate
	StatusMismatch         = status.Mismatch
	StatusNoSuchInstance   = status.NoSuchInstance
	StatusNotAuthorized    = status.NotAuthorized
	StatusNotSupported     = status.NotSupported
	StatusOutOfResources   = status.OutOfResources
	StatusPoison           = status.Poison
	StatusProcessing       = status.Processing
	StatusRejected         = status.Rejected
	StatusSuccess          = status.Success

	AllWorkitems             = workflow.AllWorkitems
	EventAssigned            = workflow.EventAssigned
	EventCancelRequested     = workflow.EventCancelRequested
	EventProgress            = workflow.EventProgress
	EventState               = workflow.EventState
	FilteredWorkitems        = workflow.FilteredWorkitems
	StateCanceled            = workflow.StateCanceled
	StateCompleted           = workflow.StateCompleted
	StateInProgress          = workflow.StateInProgress
	StateScheduled           = workflow.StateScheduled
	WorkitemAlreadyCanceled  = workflow.WorkitemAlreadyCanceled
	WorkitemAlreadyCompleted = workflow.WorkitemAlreadyCompleted
	WorkitemClaimed          = workflow.WorkitemClaimed
	WorkitemClass            = workflow.WorkitemClass
	WorkitemCompleted        = workflow.WorkitemCompleted
	WorkitemFinal            = workflow.WorkitemFinal
	WorkitemNotAppropriate   = workflow.WorkitemNotAppropriate
	WorkitemNotInProgress    = workflow.WorkitemNotInProgress
	WorkitemNotReady         = workflow.WorkitemNotReady
	WorkitemNotRescheduled   = workflow.WorkitemNotRescheduled
	WorkitemNotScheduled     = workflow.WorkitemNotScheduled
	WorkitemUnknown          = workflow.WorkitemUnknown
	WorkitemWrongTransaction = workflow.WorkitemWrongTransaction
)

var (
	ErrNotTaken = exchange.ErrNotTaken

	ErrAlone       = status.ErrAlone
	ErrConflict    = status.ErrConflict
	ErrCorrupt     = status.ErrCorrupt
	ErrDenied      = status.ErrDenied
	ErrDraining    = status.ErrDraining
	ErrDuplicate   = status.ErrDuplicate
	ErrFinal       = status.ErrFinal
	ErrFull        = status.ErrFull
	ErrGone        = status.ErrGone
	ErrLimit       = status.ErrLimit
	ErrMalformed   = status.ErrMalformed
	ErrMismatch    = status.ErrMismatch
	ErrNonPatient  = status.ErrNonPatient
	ErrNotFound    = status.ErrNotFound
	ErrPoison      = status.ErrPoison
	ErrRejected    = status.ErrRejected
	ErrResources   = status.ErrResources
	ErrUnavailable = status.ErrUnavailable
	ErrUnsupported = status.ErrUnsupported
)

func ConcernsOthers(class string) bool { return backlog.ConcernsOthers(class) }

func RetentionPresets() []RetentionPreset { return curate.RetentionPresets() }

func InHeaders(tag dicom.Tag) bool { return query.InHeaders(tag) }

func Scopes(tag dicom.Tag) bool { return query.Scopes(tag) }

func Supports(tag dicom.Tag, level Level) (bool, bool) { return query.Supports(tag, level) }

func ValidZone(text string) bool { return query.ValidZone(text) }

func Ahead[I any, O any](ctx context.Context, items iter.Seq[I], ready func(context.Context, I) O, drop func(O)) iter.Seq[O] {
	return retrieve.Ahead(ctx, items, ready, drop)
}

func Corrected(ctx context.Context, from erasure.Object, stored Instance, study string, instance string, change *catalog.Amendment) (*Object, error) {
	return retrieve.Corrected(ctx, from, stored, study, instance, change)
}

func PackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.Key, error) {
	return retrieve.PackKey(keys, ring, p)
}

func RewrapPackKey(keys *vault.Vault, ring place.RingID, p *catalog.Pack) (vault.WrappedKey, error) {
	return retrieve.RewrapPackKey(keys, ring, p)
}

func DIMSEStatus(err error) uint16 { return status.DIMSE(err) }

func Fault(err error) (string, string) { return status.Fault(err) }

func HTTPStatus(err error) int { return status.HTTP(err) }

func Kind(err error) string { return status.Kind(err) }

func Remedy(err error) string { return status.Remedy(err) }

func Convertible(codecs pixel.Codecs, from string, to string) bool {
	return transform.Convertible(codecs, from, to)
}

func FrameTimes(d *dicom.Dataset, total int) []float64 { return transform.FrameTimes(d, total) }

func NewSwapper(w io.Writer, width int) *Swapper { return transform.NewSwapper(w, width) }

func Rewritable(from string, to string) bool { return transform.Rewritable(from, to) }

func Rewrite(ctx context.Context, codecs pixel.Codecs, o Stored, from string, to string) (*Rewritten, error) {
	return transform.Rewrite(ctx, codecs, o, from, to)
}

// Copied is [offsite.Copier.Status].
func (a *Archive) Copied() (CopyStatus, bool) { return a.copier.Status() }

// CopyAnew is [offsite.Copier.Reset].
func (a *Archive) CopyAnew(ctx context.Context) error { return a.copier.Reset(ctx, a.ring.AsNode()) }

// CopyRemains is [offsite.Copier.Remains].
func (a *Archive) CopyRemains(ctx context.Context, studies [][32]byte) ([]CopyRemains, error) {
	return a.copier.Remains(ctx, studies)
}

// SealNow is [seal.Sealer.SealNow].
func (a *Archive) SealNow(ctx context.Context, study string) error {
	return a.sealer.SealNow(ctx, study)
}

// Unsealed is [seal.Sealer.Unsealed].
func (a *Archive) Unsealed(ctx context.Context) ([]catalog.StudyDue, error) {
	return a.sealer.Unsealed(ctx)
}

// Reseal is [seal.Sealer.Reseal].
func (a *Archive) Reseal(ctx context.Context, study string) (replaced int, err error) {
	return a.sealer.Reseal(ctx, study)
}

// ResealDue is [seal.Sealer.ResealDue].
func (a *Archive) ResealDue(ctx context.Context) (studies int, err error) {
	return a.sealer.ResealDue(ctx)
}

// Warm is [seal.Warmer.Warm].
func (a *Archive) Warm(ctx context.Context, study string) (here bool, err error) {
	return a.warmer.Warm(ctx, study)
}

// Hot is [seal.Warmer.Status].
func (a *Archive) Hot() HotStatus { return a.warmer.Status() }

// RepairStatus is [repair.Repairer.Status].
func (a *Archive) RepairStatus() RepairStatus { return a.repairer.Status() }

// Scrubbed is [repair.Scrubber.Status].
func (a *Archive) Scrubbed() (ScrubStatus, error) { return a.scrubber.Status() }

// ScrubNow is [repair.Scrubber.ScrubNow].
func (a *Archive) ScrubNow() { a.scrubber.ScrubNow() }

// CompareSoon is [repair.Scrubber.CompareSoon].
func (a *Archive) CompareSoon() { a.scrubber.CompareSoon() }

// Damaged is [repair.Scrubber.Damaged].
func (a *Archive) Damaged() int { return a.scrubber.Damaged() }

// OldestRead is [repair.Scrubber.OldestRead].
func (a *Archive) OldestRead() time.Time { return a.scrubber.OldestRead() }

// RequestCommitment calls [commitment.Service.Accept].
func (a *Archive) RequestCommitment(ctx context.Context, r commitment.Request) (answered func(report func(context.Context, *dimse.CommitmentResult) error), err error) {
	return a.commitments.Accept(ctx, r)
}

// Commitments calls [commitment.Service.List].
func (a *Archive) Commitments(ctx context.Context) ([]commitment.OpenRequest, error) {
	return a.commitments.List(ctx)
}

// OldestCommitment calls [commitment.Service.Oldest].
func (a *Archive) OldestCommitment(ctx context.Context) (open int, oldest time.Time, err error) {
	return a.commitments.Oldest(ctx)
}

// Permits calls [access.Guard.Permits].
func (a *Archive) Permits(p catalog.Principal, act access.Action) bool {
	return a.guard.Permits(p, act)
}

// Authorize calls [access.Guard.Authorize].
func (a *Archive) Authorize(ctx context.Context, p catalog.Principal, act access.Action) error {
	return a.guard.Authorize(ctx, p, act)
}

// AE calls [access.Directory.Lookup].
func (a *Archive) AE(title string) (catalog.AE, bool) { return a.cfg.Directory.Lookup(title) }

// Notified calls [access.Directory.Notified].
func (a *Archive) Notified(kind catalog.Notices) []catalog.AE { return a.cfg.Directory.Notified(kind) }

// Wanted calls [cluster.View.Wanted].
func (a *Archive) Wanted(ctx context.Context, study string) (place.Survive, error) {
	return a.ring.Wanted(ctx, study)
}

// ReadWithout is [retrieve.Source.ReadWithout].
func (a *Archive) ReadWithout(ctx context.Context, study string, away func(place.NodeID) bool) (Survivors, error) {
	return a.source.ReadWithout(ctx, study, away)
}

// Deliveries is [exchange.Deliverer.Deliveries].
func (a *Archive) Deliveries(ctx context.Context) ([]Delivery, error) {
	return a.deliverer.Deliveries(ctx)
}

// CountDeliveries is [exchange.Deliverer.CountDeliveries].
func (a *Archive) CountDeliveries(ctx context.Context) (count int, since time.Time, err error) {
	return a.deliverer.CountDeliveries(ctx)
}

// TakeCommitment is [exchange.Deliverer.TakeCommitment].
func (a *Archive) TakeCommitment(ctx context.Context, from string, r *dimse.CommitmentResult) error {
	return a.deliverer.TakeCommitment(ctx, from, r)
}

// Ready is Backlog().Ready.
func (a *Archive) Ready() error { return a.backlog.Ready() }

// Drain is Backlog().Drain.
func (a *Archive) Drain() { a.backlog.Drain() }

// Retire is Backlog().Retire.
func (a *Archive) Retire() { a.backlog.Retire() }

// Reinstate is Backlog().Reinstate.
func (a *Archive) Reinstate() { a.backlog.Reinstate() }

// Owed is Backlog().Owed.
func (a *Archive) Owed(ctx context.Context) (int, error) { return a.backlog.Owed(ctx) }

// Waiting is Backlog().Waiting.
func (a *Archive) Waiting() int { return a.backlog.Waiting() }

// Unlisted returns 0: queries find every series that waits here.
func (a *Archive) Unlisted() int { return 0 }

// Applied is Backlog().Applied.
func (a *Archive) Applied(ctx context.Context, study string) uint64 {
	return a.backlog.Applied(ctx, study)
}

// RenewJournal is Backlog().RenewJournal.
func (a *Archive) RenewJournal(ctx context.Context, before uint32) (left int, err error) {
	return a.backlog.RenewJournal(ctx, before)
}

// Study is Backlog().Study for all of a study's instances.
func (a *Archive) Study(ctx context.Context, uid string) (*catalog.Study, error) {
	return a.backlog.Study(ctx, backlog.AboutStudy(uid))
}

// Versions is Backlog().Versions.
func (a *Archive) Versions(ctx context.Context, study string) iter.Seq2[catalog.Located, error] {
	return a.backlog.Versions(ctx, study)
}
