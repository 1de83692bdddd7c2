package disks

import (
	"context"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// Config is the input of New. No func is called before Run or an operation of an admin.
type Config struct {
	Member   *member.Member
	Assessor *safety.Assessor
	// CompareSoon has the shards on the disks compared with the catalog. ScrubNow has them read too.
	CompareSoon, ScrubNow func()
	// HotBytes is not used, because the store counts its hot copies itself.
	HotBytes func() int64
	// Grace is how long a disk may be unmounted or read-only before its shards are rebuilt.
	Grace time.Duration
}

// membership is the part of a member.Member that lists the node's disks and speaks to the ring.
type membership interface {
	CaughtUp() bool
	Dir() string
	Jobs() *cluster.Jobs
	Disks() []member.DiskEntry
	ChangeDisk(place.DiskID, func(*member.DiskEntry)) error
	ChangeIdentity(func(*member.Identity)) error

	System() catalog.Principal
	Voters() map[place.NodeID]bool
	Do(context.Context, catalog.Principal, ...catalog.Command) error
	CheckQuorum(context.Context) error
	CatchUpIfLed(context.Context) error
	CatchUpTopology(context.Context) error
}

// A Manager looks after the disks of one node. After Use has returned, it is safe for concurrent use.
type Manager struct {
	member                membership
	cat                   *catalog.Catalog
	topo                  *member.Topology
	env                   config.Env
	id                    member.Self
	assessor              *safety.Assessor
	store                 *erasure.Store // set by Use
	compareSoon, scrubNow func()
	grace                 time.Duration

	tending      chan struct{}               // cap 1: full while tendDisks is at work, which waits for the ring
	disksChanged chan struct{}               // cap 1: tendDisks has something to do
	goneSince    map[place.DiskID]time.Time  // guarded by tending, like the next two
	stuck        map[place.DiskID]stuckError // the last probe that took too long
	wasReadOnly  map[place.DiskID]bool       // to be scrubbed when it returns
	seen         atomic.Pointer[observation]
}

// An observation is the result of a pass over the disks.
type observation struct {
	disks   []erasure.DiskStatus
	awaited []place.DiskID // gone, and within their grace
	several bool           // the node has an additional disk, even if that has failed
}

// New returns a Manager without a store. Only Wake may be called before Use.
func New(cfg Config) *Manager {
	m := cfg.Member
	return &Manager{
		member: m, cat: m.Catalog(), topo: m.Topology(), env: m.Env(), id: m.Self(), assessor: cfg.Assessor,
		compareSoon: cfg.CompareSoon, scrubNow: cfg.ScrubNow,
		grace: cfg.Grace, goneSince: map[place.DiskID]time.Time{},
		stuck: map[place.DiskID]stuckError{}, wasReadOnly: map[place.DiskID]bool{},
		tending: make(chan struct{}, 1), disksChanged: make(chan struct{}, 1),
	}
}
