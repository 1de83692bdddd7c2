package offsite

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

// KeepDefault is the default of Policy.Keep.
const KeepDefault = 30 * 24 * time.Hour

// Policy says where the off-ring copy is and how it is kept.
type Policy struct {
	// To is the same place at all nodes; nil: there is no copy.
	To *bucket.Bucket
	// Keep is how long the copy keeps what the ring no longer has. Default 30 days.
	Keep time.Duration
	// Lock has the bucket refuse to delete a shard for that long, whoever asks; the nodes renew it while the ring has the shard.
	Lock bool
	// LockFrom is the machine's clock, from which a lock counts. S3 refuses a request that a wrong
	// clock has signed, so no lock gets too long. nil means Config.Now.
	LockFrom func() time.Time
	// Keys puts the key table in escrow there, locked until a time; false when there is none. nil: never.
	Keys func(ctx context.Context, until time.Time) (done bool, err error)
	// KeysName is the object that Keys writes. If it is set, a deleted or overwritten object is
	// reported and written again.
	KeysName string
	// KeysWritten returns when the key backup last changed. If it is nil, Keys runs once a day.
	KeysWritten func() time.Time
	// Rate is how many bytes a second this node copies at most, a sixteenth while somebody stores or reads. Default 16 MiB.
	Rate int64
}

// Status is a node's progress with its part of the off-ring copy.
type Status struct {
	To string `json:"to"`
	// Shards are this node's part, as of the last look; Waiting and WaitingBytes are not copied yet, the oldest of them since Oldest.
	Shards       int       `json:"shards"`
	Waiting      int       `json:"waiting"`
	WaitingBytes int64     `json:"waiting_bytes"`
	Oldest       time.Time `json:"oldest,omitzero"`
	// Copied and CopiedBytes count since the node started.
	Copied      int64 `json:"copied"`
	CopiedBytes int64 `json:"copied_bytes"`
	// Looked is when new packs were last gone through; it is zero until all have been. Swept is when this node, then the leader, last went through the copy, which had Removed so
	// far of what the ring had given up.
	Looked  time.Time `json:"looked,omitzero"`
	Swept   time.Time `json:"swept,omitzero"`
	Removed int64     `json:"removed"`
	// Why is what went wrong last, empty when nothing did since.
	Why string `json:"why,omitempty"`
	// FailingSince is when the failures in Why began. Dead means that the copy cannot be reached or
	// has lost its marker, so nothing is copied.
	FailingSince time.Time `json:"failing_since,omitzero"`
	Dead         bool      `json:"dead,omitempty"`
	// Checked is when this node last compared the copy with the catalog. It found Foreign objects
	// hidden by a delete marker or by a version that the ring did not write.
	Checked        time.Time `json:"checked,omitzero"`
	Foreign        int       `json:"foreign"`
	ForeignExample string    `json:"foreign_example,omitempty"`
	// VersionsDenied means that the credentials may not list versions.
	VersionsDenied bool `json:"versions_denied,omitempty"`
	// Missing shards were found to have vanished after Looked, so Waiting does not count them yet.
	Missing int `json:"missing"`
	// Rewritten counts the objects that this node wrote again since it started, because they had
	// vanished or changed. It wrote the last at RewrittenAt.
	Rewritten   int64     `json:"rewritten"`
	RewrittenAt time.Time `json:"rewritten_at,omitzero"`
	// Cold counts the shards in a storage class that serves no reads, such as ColdClass.
	Cold      int    `json:"cold,omitempty"`
	ColdClass string `json:"cold_class,omitempty"`
	// Restoring means that the ring is being restored. The node then writes nothing to the copy.
	Restoring bool `json:"restoring,omitempty"`
	// Back is set during a restore, and while the node lacks shards.
	Back BackStatus `json:"back,omitzero"`
}

// BackStatus is a node's progress with the shards that it lacks.
type BackStatus struct {
	// Looked is when the node last counted. It is zero until the first count.
	Looked time.Time `json:"looked,omitzero"`
	// Left counts the packs whose shards this node has yet to rebuild, from the ring or from the copy.
	// Failed counts those of them whose last attempt failed.
	Left   int `json:"left"`
	Failed int `json:"failed"`
	// Stranded counts the packs that have too few of their places on live nodes during a restore.
	Stranded int `json:"stranded"`
}

// Names in the copy. What the ring has given up is noted as gone/TIME-FILE, with the Unix time when that was seen.
const (
	copiedShards = "shards"
	copiedBackup = "backup"
	copiedGone   = "gone"
	copiedMarker = "ring" // whose copy it is, and which
)

// Config is what a Copier needs. Only Local, Back and OfferDamaged may be nil.
type Config struct {
	Policy  Policy
	RingID  place.RingID
	Ring    *cluster.View
	Catalog *catalog.Catalog
	Store   *erasure.Store
	Meter   *load.Meter
	// Local records which shards of this node are in the copy.
	Local *local.DB
	// PackRef returns a pack with its key, as Store takes it.
	PackRef func(*catalog.Pack) (erasure.PackRef, error)
	// Verify reads a local shard, and rebuilds it if it is damaged.
	Verify func(ctx context.Context, p *catalog.Pack, index int, pace func(n int64) error) (good bool, err error)
	// OfferDamaged calls mend for the local shards in which a read has found damage.
	OfferDamaged func(mend func(pack place.PackID, index int) (mended bool))
	// Back returns the scrubber's progress with missing shards.
	Back func() BackStatus
	// Rebuilt returns the bytes of the shards that repair has brought to this node so far.
	Rebuilt func() int64
	// Pin keeps the local shards of a pack from being collected, until the next call. No shard may
	// reach the copy after the ring has forgotten its encode.
	Pin func(place.PackID)

	Now  func() time.Time
	Rand io.Reader
	Log  *slog.Logger
}

// A Copier keeps this node's part of the off-ring copy up to date.
type Copier struct {
	cfg         Config
	self        place.NodeID
	policy      Policy                 // read To and Lock through to and locks
	late        atomic.Pointer[Policy] // set by Begin
	located     chan struct{}          // closed when the Copier has a location
	marked      string                 // what its marker says
	id          uint64                 // of the place, for the records of what is there
	pace        *flow.Pace
	search      search
	made        int64 // what repair had brought here by the last round, which may not be in the copy
	keysAt      time.Time
	keysWritten time.Time // what KeysWritten returned before the last upload
	splitAt     time.Time // when a node that keeps data was last seen to be down
	leftAt      time.Time // when erase may read its list again
	sweepAt     time.Time
	unswept     error                        // why the last sweep failed
	eraseAt     map[place.EncodeID]time.Time // when it is tried next to remove what was erased, see erase
	done        chan struct{}                // closed when Run has ended
	checker     copyChecker
	relist      atomic.Bool // all packs must be gone through again
	recognized  bool        // recognize has run

	mu       sync.Mutex
	status   Status
	keys     bucket.Version              // the key backup that this node wrote last
	copyErr  error                       // the failure of the last round of copying
	checkErr error                       // the failure of the checker
	recent   map[shard.Name]*copiedShard // for readers
	answer   *answer                     // the last question of Answers
}

// New returns a Copier. Without Policy.To it copies nothing until Begin is called.
func New(cfg Config) *Copier {
	c := &Copier{cfg: cfg, self: cfg.Ring.Self(), policy: cfg.Policy, located: make(chan struct{})}
	c.policy.Keep = cmp.Or(c.policy.Keep, KeepDefault)
	c.policy.Rate = cmp.Or(c.policy.Rate, 16<<20)
	c.done, c.eraseAt = make(chan struct{}), map[place.EncodeID]time.Time{}
	c.checker.copies = c
	c.pace = cfg.Meter.Scheduler().Pace(cfg.Now)
	if c.policy.To != nil {
		c.Begin(c.policy.To, c.policy.Lock)
	}
	return c
}

// Begin gives a Copier without Policy.To its location. Call it at most once. Run may have started.
func (c *Copier) Begin(to *bucket.Bucket, lock bool) {
	c.note(func(s *Status) { s.To = to.String() })
	c.late.Store(&Policy{To: to, Lock: lock})
	close(c.located)
}

// to returns the location. It changes at most once, from nil to a bucket.
func (c *Copier) to() *bucket.Bucket { return cmp.Or(c.late.Load(), &c.policy).To }

func (c *Copier) locks() bool { return cmp.Or(c.late.Load(), &c.policy).Lock }

// Keeps returns how long the copy keeps what the ring has given up. It is zero without a location.
func (c *Copier) Keeps() time.Duration {
	if c.to() == nil {
		return 0
	}
	return c.policy.Keep
}

// Status returns this node's progress, and false if no copy is configured.
func (c *Copier) Status() (Status, bool) {
	if c.to() == nil {
		return Status{}, false
	}
	c.mu.Lock()
	s := c.status
	c.mu.Unlock()
	if c.cfg.Back != nil {
		if back := c.cfg.Back(); !back.Looked.Before(s.Back.Looked) {
			s.Back = back
		}
	}
	if s.Restoring = c.cfg.Ring.Restoring(); !s.Restoring {
		if s.Back.Stranded = 0; s.Back.Left == 0 {
			s.Back = BackStatus{}
		}
	}
	return s, true
}

func (c *Copier) note(f func(*Status)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.status)
}

// Run copies new shards and checks the copy until ctx ends. On one node of the ring it also removes
// shards that the ring no longer needs. During a restore it only checks.
func (c *Copier) Run(ctx context.Context) {
	defer close(c.done)
	select {
	case <-c.located:
	case <-ctx.Done():
		return
	}
	ctx = flow.InBackground(ctx)
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() { c.checker.loop(ctx) })
	for waited := false; load.Pause(ctx, copyLook) == nil; {
		if !c.cfg.Ring.Settled() {
			continue
		}
		err := c.work(ctx)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errNotBegun) && !waited { // it is, a moment later, unless that node is told of no copy
			waited = true
			continue
		}
		c.report(ctx, "write the off-ring copy", &c.copyErr, err)
	}
}

// Wait blocks until Run has returned. It gives up after a few seconds, because a network share can
// hang in a system call for ever. Call it only after the context of Run has ended.
func (c *Copier) Wait() {
	if c.to() == nil {
		return
	}
	select {
	case <-c.done:
	case <-time.After(copyCloseMax):
		c.cfg.Log.Error("the off-ring copy does not answer; continuing without it", "to", c.to().String())
	}
}

// Copy does one round of the copying that Run does, and records the result in the status. It must
// not overlap another round.
func (c *Copier) Copy(ctx context.Context) error {
	err := c.work(ctx)
	c.report(ctx, "write the off-ring copy", &c.copyErr, err)
	return err
}

// report records the result of a round in slot, which is c.copyErr or c.checkErr.
func (c *Copier) report(ctx context.Context, name string, slot *error, err error) {
	c.cfg.Ring.Jobs().Report(ctx, name, err)
	now := c.cfg.Now()
	c.note(func(s *Status) {
		*slot = err
		failed := cmp.Or(c.copyErr, c.checkErr)
		if failed == nil {
			s.Why, s.FailingSince = "", time.Time{}
			return
		}
		if s.Why = failed.Error(); s.FailingSince.IsZero() {
			s.FailingSince = now
		}
	})
}

func (c *Copier) work(ctx context.Context) error {
	dead := c.begin(ctx)
	c.note(func(s *Status) { s.Dead = dead != nil && !errors.Is(dead, errNotBegun) })
	if c.cfg.Ring.Restoring() { // it may be a rehearsal, beside the ring that owns the copy
		c.search, c.keysAt, c.recognized = search{}, time.Time{}, false
		if errors.Is(dead, errNotBegun) {
			return nil
		}
		return dead
	}
	if dead != nil { // nothing can be copied, but the backlog is still counted
		_, err := c.list(ctx, 1)
		return errors.Join(dead, err)
	}
	err := errors.Join(c.erase(ctx), c.sweepDue(ctx), c.putKeys(ctx))
	if !c.recognized {
		unlisted := c.recognize(ctx)
		c.recognized, err = unlisted == nil, errors.Join(err, unlisted)
	}
	due, failed := c.list(ctx, busyBlocksMax)
	if failed == nil {
		failed = c.copyAll(ctx, due)
	}
	return errors.Join(err, failed)
}

// looksAfter reports whether this node is the one that does what one node does for all: the first that is up and keeps data.
func (c *Copier) looksAfter() bool {
	for _, m := range c.cfg.Ring.Nodes() {
		if m.Live && m.Data && bytes.Compare(m.ID[:], c.self[:]) < 0 {
			return false
		}
	}
	return true
}

// rewritten reports an object that had vanished or changed in the copy, and is written again.
func (c *Copier) rewritten(name string) {
	c.cfg.Log.Warn("object in the off-ring copy was missing or damaged; wrote it again", "object", name)
	now := c.cfg.Now()
	c.note(func(s *Status) { s.Rewritten, s.RewrittenAt = s.Rewritten+1, now })
}

// copyAll copies shards. One that cannot be copied does not hold up the others.
func (c *Copier) copyAll(ctx context.Context, all []copyDue) error {
	var failed error
	began := c.cfg.Now()
	s, _ := c.Status()
	refilling := s.Back.Left > s.Back.Failed // a recheck would download shards out of turn
	for n, due := range all {
		if due.waits == 0 && (refilling || n > 0 && c.cfg.Now().Sub(began) > copyRecheckFor) {
			break
		}
		if err := c.sweepDue(ctx); err != nil {
			failed = err
		}
		c.cfg.Pin(due.pack)
		p, err := c.cfg.Catalog.Pack(ctx, due.pack)
		if err == nil && p.Placement[due.index].Node == c.self {
			err = c.copyShard(ctx, p, due.index)
		}
		c.cfg.Pin(place.PackID{})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil && !status.IsNotFound(err) {
			failed = fmt.Errorf("copy shard %d of pack %s: %w", due.index, due.pack, err)
		} else if due.waits > 0 {
			due.in.add(tally{waiting: -1, waitingBytes: -due.waits})
			c.note(func(s *Status) {
				if s.Waiting, s.WaitingBytes = s.Waiting-1, s.WaitingBytes-due.waits; s.Waiting == 0 {
					s.Oldest = time.Time{}
				}
			})
		}
	}
	return failed
}

// seen returns when a shard was last seen in the copy, the zero time when it never was. recorded is
// false for a shard in a bucket whose version this node does not know yet.
func (c *Copier) seen(p *catalog.Pack, i int) (at time.Time, recorded bool, err error) {
	db := c.cfg.Local
	if db == nil {
		return at, false, nil
	}
	if at, err = db.Copied(p.Encode, i, c.id); err != nil || at.IsZero() || c.to().IsDirectory() {
		return at, true, err
	}
	_, recorded, err = db.CopiedVersion(p.Encode, i, c.id)
	return at, recorded, err
}

func copiedName(p *catalog.Pack, i int) string {
	return shard.Path(vfs.Default, copiedShards, p.Encode, i)
}

// copyShard puts a shard into the copy, unless another node did that before the shard moved here. It is read and compared first: what is damaged
// is mended, not copied.
func (c *Copier) copyShard(ctx context.Context, p *catalog.Pack, i int) error {
	name := copiedName(p, i)
	pace := func(n int64) error {
		return c.pace.Wait(ctx, n, func() flow.Rates { return flow.Yielding(c.policy.Rate) })
	}
	if _, err := c.cfg.Verify(ctx, p, i, pace); err != nil {
		return err
	}
	ref, err := c.cfg.PackRef(p)
	if err != nil {
		return err
	}
	if err := c.there(ctx); err != nil {
		return err
	}
	all, err := c.to().Versions(ctx, name)
	if err != nil {
		return err
	}
	all = bucket.WithContent(all)
	at, err := c.findShard(ctx, all, p, i, pace)
	if err != nil {
		return err
	}
	if at >= 0 {
		return c.record(p, i, all[at])
	}
	_, wasCopied, err := recordedVersion(c.cfg.Local, c.id, p, i)
	if err != nil {
		return err
	}
	var v bucket.Version
	err = c.cfg.Store.ShardFile(ref, i, func(r io.Reader, size int64) (err error) {
		v, err = c.to().PutVersion(ctx, name, size, &pacedReader{r: r, pace: c.overLine(ctx, flow.Out, pace)}, c.lockedUntil(c.cfg.Now()))
		return err
	})
	if err != nil {
		return err
	}
	// A service compares the upload's checksum itself, and reading from it may cost money.
	if c.to().IsDirectory() {
		if good, err := holdsShard(ctx, c.to(), v, p, i, pace); !good {
			return cmp.Or(err, errCopyDiffers)
		}
	}
	if wasCopied || len(all) > 0 {
		c.rewritten(name)
	}
	c.note(func(s *Status) { s.Copied, s.CopiedBytes = s.Copied+1, s.CopiedBytes+v.Size })
	return c.record(p, i, v)
}

var errCopyDiffers = errors.New("the volume returns other bytes than were written to it")

// record notes that version v in the copy holds shard i of p.
func (c *Copier) record(p *catalog.Pack, i int, v bucket.Version) error {
	if c.cfg.Local == nil {
		return nil
	}
	return c.cfg.Local.SetCopiedVersion(p.Encode, i, c.id, c.cfg.Now(), local.CopiedVersion{ID: v.ID, ETag: v.ETag})
}

// pacedReader reads as fast as it may.
type pacedReader struct {
	r    io.Reader
	pace func(n int64) error
}

func (r *pacedReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p[:min(len(p), 64<<10)])
	return n, cmp.Or(r.pace(int64(n)), err)
}

// lockedUntil is until when something must not be deleted, zero without locks.
func (c *Copier) lockedUntil(now time.Time) time.Time {
	if !c.locks() {
		return time.Time{}
	}
	return c.lockFrom(now).Add(c.policy.Keep)
}

func (c *Copier) lockFrom(now time.Time) time.Time {
	if c.policy.LockFrom != nil {
		return c.policy.LockFrom()
	}
	return now
}

// overLine returns pace, which may be nil, with the site's limit added if the copy is a bucket.
func (c *Copier) overLine(ctx context.Context, d flow.Direction, pace func(int64) error) func(int64) error {
	return func(n int64) (err error) {
		if pace != nil {
			err = pace(n)
		}
		if err != nil || c.to().IsDirectory() {
			return err
		}
		return c.cfg.Meter.Scheduler().Spend(ctx, d, int(n), c.cfg.Now)
	}
}
