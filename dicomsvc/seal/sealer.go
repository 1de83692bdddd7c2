package seal

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/compressor"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// Policy says when a study is sealed. A field that is zero has its default.
type Policy struct {
	// Quiet is how long no instance of the study arrived. Default 60 s.
	Quiet time.Duration
	// Old is how long an instance may stay unsealed although more arrive. Default 10 min.
	Old time.Duration
	// Bytes is how much a study may hold unsealed, and how much one pack takes. Default 1 GiB.
	Bytes int64
	// Anew is how long the nodes must have been as they are before packs are sealed anew, where that makes them safer or smaller, and
	// the pause between two searches for such packs. Default 5 min.
	Anew time.Duration
}

// WithDefaults returns p with the default in every field that is zero.
func (p Policy) WithDefaults() Policy {
	return Policy{
		Quiet: cmp.Or(p.Quiet, time.Minute), Old: cmp.Or(p.Old, 10*time.Minute),
		Bytes: cmp.Or(p.Bytes, 1<<30), Anew: cmp.Or(p.Anew, 5*time.Minute),
	}
}

// Commitments tells a Sealer which studies Storage Commitment requests are waiting for.
type Commitments interface {
	// Wants reports whether a request waits for a study, and WantedAt lists all such studies.
	Wants(study string, now time.Time) bool
	WantedAt(now time.Time) []string
	// Floor returns the failure that a pack must survive before its instances are committed.
	Floor() place.Survive
	// Sealed is called after each new pack.
	Sealed()
}

// Config is what a Sealer needs. All fields but Policy are required.
type Config struct {
	Policy      Policy
	RingID      place.RingID
	Ring        *cluster.View
	Catalog     *catalog.Catalog
	Vault       *vault.Vault
	Store       *erasure.Store
	Source      *retrieve.Source
	Backlog     *backlog.Queue
	Meter       *load.Meter
	Commitments Commitments
	// Directory names the character sets of senders. It may be empty.
	Directory access.Directory
	// Compressor says whether plain copies are compressed on their way into a pack.
	Compressor *compressor.Compressor
	// CopyKeep returns how long the off-ring copy keeps a replaced pack. It is 0 if there is no copy.
	CopyKeep func() time.Duration
	// CopyWaits returns since when a shard of this node waits for that copy, or the zero time. It may be nil.
	CopyWaits func() time.Time
	// Endangered reports whether a study has an unsealed version whose second copy is lost.
	Endangered func(study string) bool
	// Awaited returns some studies whose reseal a drain or a disk's retirement waits for.
	Awaited func() []string
	// LostShards returns how many shards the ring has to rebuild before it does optional work.
	LostShards func() int
	// Unrepairable reports whether a pack has a damaged shard here that the others cannot rebuild.
	Unrepairable func(*catalog.Pack) bool

	Now  func() time.Time
	Rand io.Reader
	Log  *slog.Logger
}

// A Sealer turns journalled instances into packs, and frees the journal records and shards that
// these packs make superfluous. It is safe for concurrent use.
type Sealer struct {
	cfg      Config
	self     place.NodeID
	seats    *semaphore.Weighted // of sealSeats, for the studies that are being encoded
	urgency  urgency
	gatherer *gatherer
	restless atomic.Pointer[map[string]catalog.Restless] // as of the last look of stableLoop
	encoding encoding
	pin      pinned
	weak     weakPacks
	unread   unreadPacks
	forecast forecast
	released uint32 // number of the last pack whose versions were released; of releaseLoop
}

// New returns a Sealer. Call it before the journal is replayed: Run releases only the records of
// packs that are sealed after New, and the replay must pass all others to ReleaseFound.
func New(ctx context.Context, cfg Config) (*Sealer, error) {
	last, err := cfg.Catalog.LastPack(ctx)
	if err != nil {
		return nil, err
	}
	cfg.Policy = cfg.Policy.WithDefaults()
	s := &Sealer{
		cfg: cfg, self: cfg.Ring.Self(), released: last,
		seats: semaphore.NewWeighted(sealSeats), urgency: urgency{pace: cfg.Meter.Scheduler().Pace(cfg.Now)},
	}
	s.gatherer = newGatherer(s.do)
	return s, nil
}

// Run seals, reseals, releases journal records and reports stable studies until ctx ends.
func (s *Sealer) Run(ctx context.Context) {
	var loops sync.WaitGroup
	ctx = flow.InBackground(ctx)
	loops.Go(func() { s.sealLoop(flow.With(ctx, s.urgency.rank)) })
	for _, loop := range []func(context.Context){s.resealLoop, s.compressLoop, s.denseLoop, s.releaseLoop, s.stableLoop} {
		loops.Go(func() { loop(ctx) })
	}
	loops.Wait()
}
