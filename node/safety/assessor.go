package safety

import (
	"cmp"
	"context"
	"iter"
	"sync/atomic"

	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// AssessorConfig is the input of NewAssessor. No func is called before NewAssessor has returned.
type AssessorConfig struct {
	Member *member.Member
	Policy *Policy
	Ack    config.AckConfig
	// Versions lists the versions of a study, including those that the catalog has not applied.
	Versions func(ctx context.Context, study string) iter.Seq2[catalog.Located, error]
	// Wanted returns the level that the rules demand of a study.
	Wanted func(ctx context.Context, study string) (place.Survive, error)
	// RepairRate returns the bytes a second at which this node has rebuilt shards, or 0.
	RepairRate func() float64
	// Rebuilt returns the bytes from which that rate follows. It may be nil.
	Rebuilt func() int64
	// Missing counts the shards that this node has yet to rebuild in place. It may be nil.
	Missing func() int
	// IsFull reports whether the first disk has no room for images. It may be nil.
	IsFull func() bool
	// RepairLimit is the setting repair.rate. Default: 16 MiB.
	RepairLimit int64
	// Intake returns what the ring receives, and the unsealed bytes in this node's journal. It may be nil.
	Intake func(context.Context) (_ room.Demand, unsealed int64, _ error)
	// Unrepairable reports whether this node has found too few shards of a pack. It may be nil.
	Unrepairable func(*catalog.Pack) bool
	// Damaged lists, once each, the packs for which Unrepairable may be true. If it is nil, every
	// pack is asked about.
	Damaged func() []place.PackID
	// Reserve returns the room that repair leaves at each node. If it is nil, repair leaves none.
	Reserve func(context.Context, []place.Node) room.Reserve
}

// An Assessor works out which losses the ring survives, now or after a change. It changes nothing.
type Assessor struct {
	view
	policy       *Policy
	ack          config.AckConfig
	versions     func(context.Context, string) iter.Seq2[catalog.Located, error]
	wantedOf     func(context.Context, string) (place.Survive, error)
	repairRate   func() float64
	unrepairable func(*catalog.Pack) bool
	damaged      func() []place.PackID
	rebuilt      func() int64
	missing      func() int
	isFull       func() bool
	repairLimit  int64
	intake       func(context.Context) (room.Demand, int64, error)
	outlook      atomic.Pointer[Outlook]
	reserve      func(context.Context, []place.Node) room.Reserve

	few  atomic.Int64           // safetyFew
	last atomic.Pointer[census] // nil: nobody has asked yet
}

// NewAssessor returns an Assessor. Call Run to keep the count of a large archive up to date.
func NewAssessor(cfg AssessorConfig) *Assessor {
	as := &Assessor{
		view: viewOf(cfg.Member), policy: cfg.Policy, ack: cfg.Ack, damaged: cfg.Damaged, reserve: cfg.Reserve,
		versions: cfg.Versions, wantedOf: cfg.Wanted, repairRate: cfg.RepairRate, unrepairable: cfg.Unrepairable,
		repairLimit: cmp.Or(cfg.RepairLimit, 16<<20), intake: cfg.Intake, missing: cfg.Missing, isFull: cfg.IsFull,
		rebuilt: cfg.Rebuilt,
	}
	if as.reserve == nil {
		as.reserve = func(context.Context, []place.Node) room.Reserve { return nil }
	}
	as.few.Store(safetyFew)
	return as
}
