package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

// ScrubPolicy says how often and how fast a node reads its shards. The zero value is the default.
type ScrubPolicy struct {
	// Every is the time in which every shard is read once. Default 30 days.
	Every time.Duration
	// Rate is how many bytes a second are read at most, from all disks together; a sixteenth of it while somebody stores or reads. Default 64 MiB.
	Rate int64
	// Keep is how long shards that the ring does not know stay in quarantine. Default 30 days.
	Keep time.Duration
}

func (p *ScrubPolicy) setDefaults() {
	if p.Every == 0 {
		p.Every = 30 * 24 * time.Hour
	}
	if p.Rate == 0 {
		p.Rate = 64 << 20
	}
	if p.Keep == 0 {
		p.Keep = 30 * 24 * time.Hour
	}
}

// ScrubStatus is a node's progress with reading its shards.
type ScrubStatus struct {
	Round   uint64    `json:"round"` // the pass under way, or the last one
	Started time.Time `json:"started"`
	Running bool      `json:"running"`       // it was asked for and goes on without a pause
	Percent int       `json:"percent"`       // of this round
	Checked uint64    `json:"checked"`       // shards in this round
	Bad     uint64    `json:"bad"`           // of those, damaged or missing
	Oldest  time.Time `json:"oldest"`        // no shard was read last before
	Waiting int       `json:"waiting"`       // damaged shards that are not mended yet
	Why     string    `json:"why,omitempty"` // why the last attempt to mend one failed

	Quarantined      int   `json:"quarantined"` // shards that the ring does not know
	QuarantinedBytes int64 `json:"quarantined_bytes"`
}

// ScrubberConfig is what a Scrubber needs. Only Local may be nil.
type ScrubberConfig struct {
	Policy  ScrubPolicy
	Ring    *cluster.View
	Catalog *catalog.Catalog
	Meter   *load.Meter
	// Local records the progress of the round. Without it, every start begins a new round.
	Local *local.DB
	// HasCopy reports whether the store falls back on an off-ring copy.
	HasCopy func() bool

	Now func() time.Time
	Log *slog.Logger
}

// A Scrubber reads this node's shards at intervals, compares them with the catalog and rebuilds the
// damaged ones. Packs are read in the order of their random IDs. The first byte of the ID divides
// them into parts of equal size, which fall due one after another during a round.
type Scrubber struct {
	cfg      ScrubberConfig
	self     place.NodeID
	store    *erasure.Store
	source   *retrieve.Source
	sealer   *seal.Sealer
	repairer *Repairer

	wake      chan struct{} // cap 1
	pace      *flow.Pace
	savedAt   time.Time
	openSaved bool           // whether damaged shards wait, as it was saved
	compareAt time.Time      // catalog and disk
	compared  int            // steps of the comparison under way
	missing   []missingShard // found by that comparison
	backoff   time.Duration  // see rebuildMissing
	stranded  int            // packs; see Shortfall
	queued    atomic.Int64   // packs whose missing shards have not had their turn

	rebuilding chan struct{} // holds a token for each shard that is being rebuilt
	mending    atomic.Bool   // a reader is in mendDue

	mu sync.Mutex

	cursor           local.ScrubCursor
	read             [patrolParts]time.Time // when each part was read last
	hurry            bool                   // the round goes on without a pause
	asked, comparing bool                   // catalog and disk are to be compared, or are
	damaged          map[shardOf]*damage
	busy             map[shardOf]bool // read or mended at this moment
	why              string
	shortfall        Shortfall              // its Failed counts only the failures that damaged has no room for
	held             map[place.DiskID]int64 // bytes of shards
	readingSince     time.Time              // without a break; zero while no part is due
}

// patrolParts is how many values the first byte of an ID has.
const patrolParts = 256

type shardOf struct {
	pack  place.PackID
	index int
}

// damage is a shard that waits to be mended.
type damage struct {
	tries   int
	retryAt time.Time
	beyond  bool // too few other shards could be read to mend it
}

// NewScrubber returns a Scrubber that resumes the saved round. It accepts NoteDamage at once,
// because the store may report damage while it opens. Call Attach before any other method.
func NewScrubber(cfg ScrubberConfig) *Scrubber {
	cfg.Policy.setDefaults()
	p := &Scrubber{
		cfg: cfg, self: cfg.Ring.Self(), wake: make(chan struct{}, 1), pace: cfg.Meter.Scheduler().Pace(cfg.Now),
		damaged: map[shardOf]*damage{}, busy: map[shardOf]bool{},
		rebuilding: make(chan struct{}, repairsAtOnce),
	}
	p.load()
	return p
}

// Attach gives the Scrubber the services that need an open store.
func (p *Scrubber) Attach(store *erasure.Store, source *retrieve.Source, sealer *seal.Sealer, repairer *Repairer) {
	p.store, p.source, p.sealer, p.repairer = store, source, sealer, repairer
}

// scrubbing names the scrubber in the registry of jobs.
const scrubbing = "scrub shards"

// Run scrubs until ctx ends.
func (p *Scrubber) Run(ctx context.Context) {
	ctx = flow.InBackground(ctx)
	p.compareAt = p.cfg.Now().Add(compareFirst)
	var weighing sync.WaitGroup
	defer weighing.Wait()
	weighing.Go(func() { p.keepWeighing(ctx) }) // ends with ctx
	timer := time.NewTimer(scrubLook)
	defer timer.Stop()
	for restored := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-timer.C:
		}
		rest := scrubLook
		if p.cfg.Ring.Restoring() {
			if !restored {
				restored, p.compareAt = true, time.Time{}
			}
			if p.cfg.HasCopy() && p.cfg.Ring.Settled() {
				p.cfg.Ring.Jobs().Report(ctx, scrubbing, p.workInRestore(ctx))
			}
		} else if p.cfg.Ring.Settled() {
			if restored { // the disaster may have reached the shards too
				restored = false
				p.ScrubNow()
			}
			err := p.work(ctx)
			if p.cfg.Ring.Jobs().Report(ctx, scrubbing, err); err != nil {
				rest = mendRetry
			} else {
				rest = p.rest()
			}
		}
		timer.Reset(rest)
	}
}

// work does what is due.
func (p *Scrubber) work(ctx context.Context) error {
	p.mendDue(ctx)
	for ctx.Err() == nil {
		if err := p.compareIfDue(ctx); err != nil {
			return err
		}
		if err := p.saveOpen(); err != nil {
			return err
		}
		part, at := p.next()
		if !p.beginReading(at) {
			return nil
		}
		if err := p.readPart(ctx, part); err != nil && !errors.Is(err, errNewRound) {
			return err
		}
		p.cfg.Ring.Jobs().Report(ctx, scrubbing, nil) // a round that is behind can take days
	}
	return ctx.Err()
}

// beginReading reports whether the part that falls due at the given time is to be read now.
func (p *Scrubber) beginReading(due time.Time) bool {
	now := p.cfg.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Before(due) {
		p.readingSince = time.Time{}
	} else if p.readingSince.IsZero() {
		p.readingSince = now
	}
	return !now.Before(due)
}

// next returns the part to be read next, and when.
func (p *Scrubber) next() (part int, at time.Time) {
	now, every := p.cfg.Now(), p.cfg.Policy.Every
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cursor.Started.After(now.Add(clockSlack)) { // the clock was ahead
		for i, at := range p.read {
			if at.After(now) {
				p.read[i] = now
			}
		}
		p.begin(now)
	}
	for part, at := range p.read {
		if at.Before(p.cursor.Started) {
			if p.hurry {
				return part, p.cursor.Started
			}
			return part, p.cursor.Started.Add(every / patrolParts * time.Duration(part))
		}
	}
	p.hurry = false
	if again := p.cursor.Started.Add(every); now.Before(again) {
		return 0, again
	}
	p.begin(now)
	return 0, p.cursor.Started
}

// begin starts a round; mu is held. Everything was read before it.
func (p *Scrubber) begin(now time.Time) {
	for _, at := range p.read {
		if !at.Before(now) {
			now = at.Add(1)
		}
	}
	p.cursor = local.ScrubCursor{Round: p.cursor.Round + 1, Started: now}
}

// rest is how long there is nothing to do.
func (p *Scrubber) rest() time.Duration {
	_, at := p.next()
	if p.compareAt.Before(at) {
		at = p.compareAt
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range p.damaged {
		if d.retryAt.Before(at) {
			at = d.retryAt
		}
	}
	return min(max(at.Sub(p.cfg.Now()), scrubLook), scrubLookMax)
}

// errNewRound ends the reading of a part of which the new round has to read all.
var errNewRound = errors.New("a new round was begun")

// readPart reads the shards here of the packs in a part, from where the cursor is. errNewRound when another round began meanwhile.
func (p *Scrubber) readPart(ctx context.Context, part int) error {
	p.mu.Lock()
	last, round := p.cursor.Pack, p.cursor.Round
	p.mu.Unlock()
	if last.IsZero() || int(last[0]) != part {
		last = lastBefore(part)
	}
	err := p.eachBatch(ctx, part, last, func(packs []*catalog.Pack) error { return p.readPacks(ctx, packs, round) })
	if err != nil {
		return err
	}
	return p.passed(part, round)
}

// eachBatch passes the packs of a part that follow last to take, up to scrubBatch at a time.
func (p *Scrubber) eachBatch(ctx context.Context, part int, last place.PackID, take func([]*catalog.Pack) error) error {
	var batch []*catalog.Pack
	for page := 1; ; page = min(2*page, scrubPage) { // most parts of a small archive are empty
		packs, err := p.cfg.Catalog.PacksAfter(ctx, last, page)
		if err != nil {
			return err
		}
		packs = slices.DeleteFunc(packs, func(pack *catalog.Pack) bool { return int(pack.ID[0]) != part })
		if batch = append(batch, packs...); len(packs) < page {
			return take(batch)
		}
		if last = packs[page-1].ID; len(batch)+scrubPage > scrubBatch {
			if err := take(batch); err != nil {
				return err
			}
			batch = nil
		}
	}
}

// lastBefore returns the last pack ID that is not in a part or behind it.
func lastBefore(part int) (id place.PackID) {
	if part == 0 {
		return id
	}
	for i := range id {
		id[i] = 0xff
	}
	id[0] = byte(part - 1)
	return id
}

// Verify reads shard i of a pack, and rebuilds it if it is damaged. It reports whether the shard
// was good. pace is called with the size of each read, and may be nil.
func (p *Scrubber) Verify(ctx context.Context, pack *catalog.Pack, i int, pace func(n int64) error) (good bool, err error) {
	key := shardOf{pack.ID, i}
	for p.mu.Lock(); p.busy[key]; p.mu.Lock() { // two rebuilds would share one temporary file
		p.mu.Unlock()
		if err := load.Pause(ctx, scrubLook); err != nil {
			return false, err
		}
	}
	p.busy[key] = true
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.busy, key)
		if err == nil {
			p.unlist(key)
		}
	}()
	ref, err := p.source.PackRef(pack)
	if err != nil {
		return false, err
	}
	blocks, err := p.store.CheckShard(ctx, ref, i, pack.Roots[i], pace)
	if erasure.IsMissing(err) && p.putBack(pack.Encode, i) {
		blocks, err = p.store.CheckShard(ctx, ref, i, pack.Roots[i], pace)
	}
	switch {
	case err == nil:
		p.cfg.Meter.Stats().ShardsRead.Add(1)
		return true, nil
	case !erasure.IsDamage(err):
		return false, err
	}
	if wanted, err := p.wanted(ctx, key); err != nil || wanted == nil {
		return true, err // collected since the pack was looked up
	}
	p.cfg.Meter.Stats().BadBlocks.Add(int64(blocks))
	p.cfg.Log.Warn("damaged shard found; rebuilding it from the other shards", "pack", pack.ID, "shard", i, "blocks", blocks, "err", err)
	rebuild := func() error { return p.rebuild(ctx, ref, i, pack.Roots[i], pace) }
	if err := holding(ctx, p.rebuilding, rebuild); err != nil {
		return false, err
	}
	if wanted, err := p.wanted(ctx, key); err == nil && wanted == nil { // collected while it was written
		return true, p.store.RemoveShards(pack.ID, pack.Encode, []int{i})
	}
	p.cfg.Meter.Stats().ShardsMended.Add(1)
	p.cfg.Log.Info("shard mended", "pack", pack.ID, "shard", i)
	return false, nil
}

// rebuild writes a shard in its place, from the ring or else from the off-ring copy.
func (p *Scrubber) rebuild(ctx context.Context, ref erasure.PackRef, i int, root [32]byte, pace func(n int64) error) error {
	err := p.store.Mend(ctx, ref, i, root, pace)
	if !p.cfg.HasCopy() || !needsCopy(err) {
		return err
	}
	spec := erasure.RebuildSpec{Pack: ref, Index: i, Disk: ref.Placement[i].Disk, Root: root, Generation: ref.Generation}
	if pace != nil {
		spec.Pace = func(_ context.Context, n int) error { return pace(int64(n)) }
	}
	if err = p.repairer.fromCopy(ctx, spec, err); err != nil && !errors.Is(err, erasure.ErrUnavailable) {
		return fmt.Errorf("%w: %w", erasure.ErrUnavailable, err) // so hot copies are kept
	}
	return err
}

// passed books that a part was read in a round.
func (p *Scrubber) passed(part int, round uint64) error {
	now := p.cfg.Now()
	p.mu.Lock()
	if p.cursor.Round != round {
		p.mu.Unlock()
		return errNewRound
	}
	if now.Before(p.cursor.Started) {
		now = p.cursor.Started
	}
	p.read[part] = now
	p.mu.Unlock()
	if part == patrolParts-1 || now.Sub(p.savedAt).Abs() >= scrubSaveEvery {
		return p.save()
	}
	return nil
}

// NoteDamage queues a shard of this node to be rebuilt at once. It does not block.
func (p *Scrubber) NoteDamage(pack place.PackID, index int) {
	key := shardOf{pack, index}
	p.mu.Lock()
	fresh := p.damaged[key] == nil && !p.busy[key]
	full := fresh && len(p.damaged) >= damagedMax
	if fresh && !full {
		p.damaged[key] = &damage{}
	}
	p.mu.Unlock()
	switch {
	case full: // a new round finds it
		p.ScrubNow()
	case fresh:
		p.rouse()
	}
}

func (p *Scrubber) rouse() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// put has a shard that could not be mended tried again, ever more rarely. Where that is for want of others, hot copies may be all that there is.
func (p *Scrubber) put(ctx context.Context, key shardOf, err error) {
	beyond := errors.Is(err, erasure.ErrUnavailable)
	p.list(key, err, beyond)
	if !beyond {
		return
	}
	if err := p.sealer.Retain(ctx, key.pack); err != nil && ctx.Err() == nil {
		p.cfg.Log.Error("keeping the hot copies of a damaged pack failed; retrying", "pack", key.pack, "err", err)
	}
}

func (p *Scrubber) list(key shardOf, err error, beyond bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.damaged[key]
	if d == nil {
		if len(p.damaged) >= damagedMax {
			p.shortfall.Failed++
			return
		}
		d = &damage{}
		p.damaged[key] = d
	}
	if d.tries == 0 {
		p.cfg.Log.Error("repair of a damaged shard failed; retrying", "pack", key.pack, "shard", key.index, "err", err)
	}
	d.retryAt = p.cfg.Now().Add(min(mendAgainMin<<min(d.tries, 16), mendAgainMax))
	d.tries++
	d.beyond = beyond
	p.why = err.Error()
}

// IsUnrepairable reports whether a pack has a damaged shard here that the other shards could not
// rebuild.
func (p *Scrubber) IsUnrepairable(pack *catalog.Pack) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range pack.Placement {
		if d := p.damaged[shardOf{pack.ID, i}]; d != nil && d.beyond {
			return true
		}
	}
	return false
}

// DamagedPacks lists the packs that have a damaged shard here, in the order of their IDs.
func (p *Scrubber) DamagedPacks() (packs []place.PackID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key := range p.damaged {
		packs = append(packs, key.pack)
	}
	slices.SortFunc(packs, func(a, b place.PackID) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(packs)
}

// mendDue mends the listed shards whose time has come.
func (p *Scrubber) mendDue(ctx context.Context) {
	if p.mending.Swap(true) {
		return
	}
	defer p.mending.Store(false)
	for _, key := range p.due() {
		p.mu.Lock()
		taken := p.busy[key] || p.damaged[key] == nil
		p.mu.Unlock()
		if taken {
			continue
		}
		err := p.mend(ctx, key)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			p.put(ctx, key, err)
			continue
		}
		p.mu.Lock()
		p.unlist(key)
		p.mu.Unlock()
	}
}

// unlist notes that a shard needs no mending, so that hot copies may go that were kept for its sake; mu is held.
func (p *Scrubber) unlist(key shardOf) {
	delete(p.damaged, key)
	p.sealer.Doubt(key.pack)
}

func (p *Scrubber) due() (keys []shardOf) {
	now := p.cfg.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, d := range p.damaged {
		if !now.Before(d.retryAt) && !p.busy[key] {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b shardOf) int {
		return slices.Compare(append(a.pack[:], byte(a.index)), append(b.pack[:], byte(b.index)))
	})
	return keys
}

// mend mends a listed shard, unless the catalog no longer wants it here.
func (p *Scrubber) mend(ctx context.Context, key shardOf) error {
	pack, err := p.wanted(ctx, key)
	if pack == nil || err != nil || p.awaitsTurn(ctx, pack, key.index) {
		return err
	}
	_, err = p.Verify(ctx, pack, key.index, nil)
	return err
}

// wanted returns the pack of a shard, nil when the shard does not belong to this node any more.
func (p *Scrubber) wanted(ctx context.Context, key shardOf) (*catalog.Pack, error) {
	pack, err := p.cfg.Catalog.Pack(ctx, key.pack)
	switch {
	case status.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	case key.index >= len(pack.Placement) || pack.Placement[key.index].Node != p.self:
		return nil, nil
	case !p.store.Keeps(pack.Placement[key.index].Disk): // repair gives it another place
		return nil, nil
	}
	return pack, nil
}

// ScrubNow starts a round that reads all shards of this node without a pause, unless such a round
// is running. It also calls CompareSoon. It does not wait.
func (p *Scrubber) ScrubNow() {
	p.mu.Lock()
	if !p.hurry {
		p.begin(p.cfg.Now())
		p.hurry = true
	}
	p.mu.Unlock()
	p.CompareSoon()
}

// CompareSoon schedules a comparison of the shard files on this node with the catalog.
func (p *Scrubber) CompareSoon() {
	p.mu.Lock()
	p.asked = true
	p.mu.Unlock()
	p.rouse()
}

// Damaged returns how many shards of this node are known to be damaged or missing and are not mended yet.
func (p *Scrubber) Damaged() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(len(p.damaged), p.shortfall.Failed+int(p.queued.Load()))
}

// OldestRead returns a time since which every shard of this node was written or read in full.
func (p *Scrubber) OldestRead() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.MinFunc(p.read[:], time.Time.Compare)
}

// Status returns the progress of the round and the size of the quarantine.
func (p *Scrubber) Status() (ScrubStatus, error) {
	kept, err := p.store.Quarantined()
	p.mu.Lock()
	defer p.mu.Unlock()
	s := ScrubStatus{
		Round: p.cursor.Round, Started: p.cursor.Started, Running: p.hurry || p.asked || p.comparing, Checked: p.cursor.Checked, Bad: p.cursor.Bad,
		Oldest: slices.MinFunc(p.read[:], time.Time.Compare), Waiting: len(p.damaged), Quarantined: len(kept),
	}
	if s.Waiting > 0 {
		s.Why = p.why
	}
	for _, at := range p.read {
		if !at.Before(p.cursor.Started) {
			s.Percent++
		}
	}
	s.Percent = s.Percent * 100 / patrolParts
	for _, k := range kept {
		s.QuarantinedBytes += k.Bytes
	}
	return s, err
}
