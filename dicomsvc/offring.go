package dicomsvc

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/load"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

// CopyPolicy says where the off-ring copy is. It gets the first K shards of every pack, each from the node that has it, encrypted as they lie on
// its disk: as many as it takes to read everything, with the keys of osteon backup.
type CopyPolicy struct {
	// To is the same place at all nodes; nil: there is no copy.
	To *bucket.Bucket
	// Keep is how long the copy keeps what the ring no longer has. Default 30 days.
	Keep time.Duration
	// Lock has the bucket refuse to delete a shard for that long, whoever asks; the nodes renew it while the ring has the shard.
	Lock bool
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

// CopyStatus is how far this node is with its part of the off-ring copy.
type CopyStatus struct {
	To string `json:"to"`
	// Shards are this node's part, as of the last look; Waiting and WaitingBytes are not copied yet, the oldest of them since Oldest.
	Shards       int       `json:"shards"`
	Waiting      int       `json:"waiting"`
	WaitingBytes int64     `json:"waiting_bytes"`
	Oldest       time.Time `json:"oldest,omitzero"`
	// Copied and CopiedBytes count since the node started.
	Copied      int64 `json:"copied"`
	CopiedBytes int64 `json:"copied_bytes"`
	// Looked is when new packs were last gone through; all of them are once an hour. Swept is when this node, then the leader, last went through the copy, which had Removed so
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
}

const (
	// copyMarkerWait bounds the wait for a service that accepts connections and does not answer.
	copyMarkerWait = 45 * time.Second
	// copyRecheckFor is how long a round may verify copied shards before new ones get their turn.
	copyRecheckFor = 5 * time.Minute
	// copySplitFor is how long after a partition another node may still have written the key backup.
	copySplitFor = 10 * time.Minute
)

// Names in the copy. What the ring has given up is noted as gone/TIME-FILE, with the Unix time when that was seen.
const (
	copiedShards = "shards"
	copiedGone   = "gone"
	copiedMarker = "ring" // whose copy it is, and which
)

type copies struct {
	archive     *Archive
	policy      CopyPolicy
	marked      string // what its marker says
	id          uint64 // of the place, for the records of what is there
	pace        *load.Pace
	last        uint32    // number of the last pack up to which nothing is left to copy; 0: all are to be gone through
	wholeAt     time.Time // when all were
	made        int64     // what repair had brought here by then, which may not be in the copy
	keysAt      time.Time
	keysWritten time.Time // what KeysWritten returned before the last upload
	splitAt     time.Time // when a node that keeps data was last seen to be down
	sweepAt     time.Time
	unswept     error                        // why the last sweep failed
	eraseAt     map[place.EncodeID]time.Time // when it is tried next to remove what was erased, see erase
	done        chan struct{}                // closed when copyLoop has ended
	checker     copyChecker
	relist      atomic.Bool // the next round must go through all packs

	mu       sync.Mutex
	status   CopyStatus
	copying  place.PackID   // a shard of it is on its way into the copy
	keys     bucket.Version // the key backup that this node wrote last
	copyErr  error          // the failure of the last round of copying
	checkErr error          // the failure of the checker
}

func (c *copies) init(a *Archive) {
	c.archive, c.policy = a, a.cfg.Copy
	if c.policy.To == nil {
		return
	}
	if c.policy.Keep == 0 {
		c.policy.Keep = 30 * 24 * time.Hour
	}
	if c.policy.Rate == 0 {
		c.policy.Rate = 16 << 20
	}
	c.status.To, c.done, c.eraseAt = c.policy.To.String(), make(chan struct{}), map[place.EncodeID]time.Time{}
	c.checker.copies = c
	c.pace = a.meter.Pace(c.policy.Rate)
}

// Copied returns how far this node is with the off-ring copy; false when there is none.
func (a *Archive) Copied() (CopyStatus, bool) {
	a.copies.mu.Lock()
	defer a.copies.mu.Unlock()
	return a.copies.status, a.copies.policy.To != nil
}

func (c *copies) note(f func(*CopyStatus)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.status)
}

// copyLoop keeps this node's part of the off-ring copy up to date, and at the leader the copy free of what the ring no longer has.
func (a *Archive) copyLoop(ctx context.Context) {
	c := &a.copies
	if c.policy.To == nil {
		return
	}
	defer close(c.done)
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() { c.checker.loop(ctx) })
	for waited := false; pause(ctx, copyLook) == nil; {
		if a.cfg.Settled != nil && !a.cfg.Settled() {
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
		c.report(&c.copyErr, err)
	}
}

// report records the result of a round in slot, which is c.copyErr or c.checkErr.
func (c *copies) report(slot *error, err error) {
	if err != nil {
		c.archive.cfg.Log.Error("off-ring copy not up to date, tried again", "err", err)
	}
	now := c.archive.cfg.Now()
	c.note(func(s *CopyStatus) {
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

func (c *copies) work(ctx context.Context) error {
	dead := c.begin(ctx)
	c.note(func(s *CopyStatus) { s.Dead = dead != nil && !errors.Is(dead, errNotBegun) })
	now := c.archive.cfg.Now()
	last, err := c.archive.catalog.LastPack(ctx)
	if err != nil {
		return errors.Join(dead, err)
	}
	if dead != nil { // nothing can be copied, but the backlog is still counted
		c.last = 0
		_, err := c.list(ctx, last)
		return errors.Join(dead, err)
	}
	err = errors.Join(c.erase(ctx), c.sweepDue(ctx), c.putKeys(ctx))
	if made := c.archive.repairs.madeBytes.Load(); c.relist.Swap(false) || made != c.made || now.Sub(c.wholeAt).Abs() >= copyAgain {
		c.last, c.made = 0, made
	}
	if last == c.last && last > 0 {
		return err
	}
	due, failed := c.list(ctx, last)
	if failed == nil {
		failed = c.copyAll(ctx, due)
	}
	if c.last = last; (failed != nil || c.status.Waiting > 0) && !plant.Is(plant.FailedCopyDone) {
		c.last = 0
	}
	return errors.Join(err, failed)
}

// looksAfter reports whether this node is the one that does what one node does for all: the first that is up and keeps data.
func (c *copies) looksAfter() bool {
	for _, m := range c.archive.cfg.Topology() {
		if m.Live && m.Data && bytes.Compare(m.ID[:], c.archive.cfg.Self[:]) < 0 {
			return false
		}
	}
	return true
}

func (c *copies) setting() string {
	sum := sha256.Sum256([]byte(c.policy.To.String()))
	return fmt.Sprintf("%s%x", catalog.SettingCopy, sum[:8])
}

// marker returns the text of the marker, or "" if there is none. A version that begins with want
// counts even behind a delete marker or an overwrite.
func (c *copies) marker(ctx context.Context, want string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, copyMarkerWait)
	defer cancel()
	text, err := readMarker(c.policy.To.Open(ctx, copiedMarker))
	if err == nil && !strings.HasPrefix(text, want) {
		_, text, err = findMarker(ctx, c.policy.To, want)
	}
	return text, err
}

// copyID returns the number under which a node records what the copy with this marker holds.
func copyID(marker []byte) uint64 {
	sum := sha256.Sum256(marker)
	return binary.LittleEndian.Uint64(sum[:])
}

// there returns nil while the place is the one that begin has found.
func (c *copies) there(ctx context.Context) error {
	if have, err := c.marker(ctx, c.marked); err != nil || have != c.marked {
		return errors.Join(fmt.Errorf("the copy is no longer in %s: is the volume mounted", c.policy.To), err)
	}
	return nil
}

var errNotBegun = errors.New("another node has to begin the copy: is copy.to in the configuration of all nodes?")

// begin finds the place where the ring's copy is, by the marker in it, or takes an empty one. What is away, unmounted or another ring's is left alone.
func (c *copies) begin(ctx context.Context) error {
	a, to := c.archive, c.policy.To
	want, err := a.catalog.Setting(c.setting())
	if err != nil && !isNotFound(err) {
		return err
	}
	c.id = copyID(want)
	have, err := c.marker(ctx, cmp.Or(string(want), a.cfg.Ring.String()+" "))
	own := strings.HasPrefix(have, a.cfg.Ring.String()+" ")
	switch {
	case err != nil:
		return err
	case have != "" && !own:
		return fmt.Errorf("the copy of another ring is in %s: give this one a place of its own", to)
	case len(want) > 0 && have != string(want):
		return fmt.Errorf("this ring's copy is not in %s: is the volume mounted? Where it is lost for good, osteon copy --anew begins it again", to)
	case len(want) > 0:
		if have != c.marked { // another copy, which has nothing yet
			c.last = 0
		}
		c.marked = have
		return nil
	case !c.looksAfter():
		return errNotBegun
	case !own:
		var id [16]byte
		if _, err := io.ReadFull(a.cfg.Rand, id[:]); err != nil {
			return err
		}
		have = fmt.Sprintf("%s %x", a.cfg.Ring, id)
		if err := to.Put(ctx, copiedMarker, int64(len(have)), strings.NewReader(have), c.lockedUntil(a.cfg.Now())); err != nil {
			return err
		}
	}
	if err := a.propose(ctx, catalog.PutSetting{Key: c.setting(), Value: []byte(have)}); err != nil {
		return err
	}
	return c.begin(ctx)
}

// CopyAnew forgets where off-ring copies were: one is begun again where the configuration says.
func (a *Archive) CopyAnew(ctx context.Context) error {
	places, err := a.catalog.Settings(ctx, catalog.SettingCopy)
	for key := range places {
		err = errors.Join(err, a.propose(ctx, catalog.PutSetting{Key: listedOf(key)}), a.propose(ctx, catalog.PutSetting{Key: key}))
	}
	return err
}

// putKeys puts the key backup beside the shards when keysPause says so, and at once if somebody has
// deleted or overwritten it.
func (c *copies) putKeys(ctx context.Context) error {
	if c.policy.Keys == nil || !c.looksAfter() {
		c.keysAt = time.Time{} // another node writes them now, so its versions are not foreign
		return nil
	}
	now, intact := c.archive.cfg.Now(), true
	for _, m := range c.archive.cfg.Topology() {
		if m.Data && !m.Live {
			c.splitAt = now
		}
	}
	if !c.keysAt.IsZero() {
		v, err := c.currentKeys(ctx)
		if err != nil {
			return err
		}
		intact = v.Name == c.keys.Name && v.Is(c.keys.ID, c.keys.ETag) && v.Size == c.keys.Size
		if !intact && v.Size > 0 && now.Sub(c.splitAt) < copySplitFor {
			intact = true // a node beyond a partition may have written them
			c.note(func(*CopyStatus) { c.keys = v })
		}
	}
	var written time.Time
	if c.policy.KeysWritten != nil {
		written = c.policy.KeysWritten()
	}
	if intact && now.Sub(c.keysAt) < c.keysPause(!written.Equal(c.keysWritten)) {
		return nil
	}
	if done, err := c.policy.Keys(ctx, c.lockedUntil(now)); !done || err != nil {
		return err
	}
	if c.keysWritten = written; !intact {
		c.rewritten(c.policy.KeysName)
	}
	v, err := c.currentKeys(ctx)
	if c.keysAt = now; err != nil {
		c.keysAt = time.Time{}
	}
	c.note(func(*CopyStatus) { c.keys = v })
	return err
}

// keysPause returns the time between two uploads of the key backup. A backup that has changed goes
// sooner, as far as about a gigabyte a day allows. The newest one is always locked.
func (c *copies) keysPause(changed bool) time.Duration {
	pause := copyKeysEvery
	if changed {
		pause = min(pause, time.Duration(c.keys.Size>>20)*copyKeysEvery/1024)
	}
	if c.policy.Lock {
		pause = min(pause, c.policy.Keep/2)
	}
	return pause
}

// currentKeys returns the current version of the key backup, or the zero value.
func (c *copies) currentKeys(ctx context.Context) (v bucket.Version, err error) {
	if c.policy.KeysName == "" {
		return v, nil
	}
	if v, err = c.policy.To.Current(ctx, c.policy.KeysName); errors.Is(err, bucket.ErrNotFound) {
		return bucket.Version{}, nil
	}
	return v, err
}

// rewritten reports an object that had vanished or changed in the copy, and is written again.
func (c *copies) rewritten(name string) {
	c.archive.cfg.Log.Warn("object in the off-ring copy was missing or damaged; wrote it again", "object", name)
	now := c.archive.cfg.Now()
	c.note(func(s *CopyStatus) { s.Rewritten, s.RewrittenAt = s.Rewritten+1, now })
}

// copyDue is a shard to be copied, or to be looked for in the copy again.
type copyDue struct {
	shardOf
	waits int64 // its bytes; 0: it has been in the copy
}

// list counts what waits of the packs behind c.last and up to last. It returns the first copyListMax of that, and behind it as many of what is to be looked for again.
func (c *copies) list(ctx context.Context, last uint32) ([]copyDue, error) {
	a := c.archive
	now := CopyStatus{Looked: a.cfg.Now()}
	if c.last == 0 {
		c.wholeAt = now.Looked
	} else {
		now.Shards = c.status.Shards
	}
	var waiting, again []copyDue
	for p, err := range a.catalog.PacksBetween(ctx, c.last, last) {
		if err != nil {
			return nil, err
		}
		for i, slot := range p.Placement[:p.Geometry.K] {
			if slot.Node != a.cfg.Self {
				continue
			}
			now.Shards++
			due := copyDue{shardOf: shardOf{p.ID, i}}
			switch seen, recorded, err := c.seen(p, i); {
			case err != nil:
				return nil, err
			case seen.IsZero():
				due.waits = p.StreamBytes / int64(p.Geometry.K)
				now.Waiting, now.WaitingBytes = now.Waiting+1, now.WaitingBytes+due.waits
				if now.Oldest.IsZero() { // they come in the order of sealing
					now.Oldest = p.SealedAt
				}
				if len(waiting) < copyListMax {
					waiting = append(waiting, due)
				}
			case (!recorded || now.Looked.Sub(seen) >= copySeen) && len(again) < copyListMax:
				again = append(again, due)
			}
		}
	}
	c.note(func(s *CopyStatus) {
		s.Shards, s.Waiting, s.WaitingBytes, s.Oldest, s.Looked = now.Shards, now.Waiting, now.WaitingBytes, now.Oldest, now.Looked
		if c.last == 0 {
			s.Missing = 0
		}
	})
	return append(waiting, again...), nil
}

// copyAll copies shards. One that cannot be copied does not hold up the others.
func (c *copies) copyAll(ctx context.Context, all []copyDue) error {
	a := c.archive
	var failed error
	began := a.cfg.Now()
	for n, due := range all {
		if due.waits == 0 && n > 0 && a.cfg.Now().Sub(began) > copyRecheckFor {
			c.relist.Store(true)
			break
		}
		if err := c.sweepDue(ctx); err != nil {
			failed = err
		}
		c.copies(due.pack)
		p, err := a.catalog.Pack(ctx, due.pack)
		if err == nil && p.Placement[due.index].Node == a.cfg.Self {
			err = c.copyShard(ctx, p, due.index)
		}
		c.copies(place.PackID{})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil && !isNotFound(err) {
			failed = fmt.Errorf("copy shard %d of pack %s: %w", due.index, due.pack, err)
		} else if due.waits > 0 {
			c.note(func(s *CopyStatus) {
				if s.Waiting, s.WaitingBytes = s.Waiting-1, s.WaitingBytes-due.waits; s.Waiting == 0 {
					s.Oldest = time.Time{}
				}
			})
		}
	}
	return failed
}

// copies notes which pack has a shard on its way. Its encode is not forgotten meanwhile, so that nothing comes into the copy that nobody knows of.
func (c *copies) copies(id place.PackID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copying = id
}

func (c *copies) isCopying(id place.PackID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copying == id
}

// seen returns when a shard was last seen in the copy, the zero time when it never was. recorded is
// false for a shard in a bucket whose version this node does not know yet.
func (c *copies) seen(p *catalog.Pack, i int) (at time.Time, recorded bool, err error) {
	db := c.archive.cfg.Local
	if db == nil {
		return at, false, nil
	}
	if at, err = db.Copied(p.Encode, i, c.id); err != nil || at.IsZero() || c.policy.To.IsDirectory() {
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
func (c *copies) copyShard(ctx context.Context, p *catalog.Pack, i int) error {
	a, name := c.archive, copiedName(p, i)
	pace := func(n int64) error { return c.pace.Wait(ctx, n) }
	if _, err := a.patrol.attend(ctx, p, i, pace); err != nil {
		return err
	}
	ref, err := a.packRef(p)
	if err != nil {
		return err
	}
	if err := c.there(ctx); err != nil {
		return err
	}
	all, err := c.policy.To.Versions(ctx, name)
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
	_, wasCopied, err := recordedVersion(a.cfg.Local, c.id, p, i)
	if err != nil {
		return err
	}
	var v bucket.Version
	err = a.store.ShardFile(ref, i, func(r io.Reader, size int64) (err error) {
		v, err = c.policy.To.PutVersion(ctx, name, size, &pacedReader{r: r, pace: pace}, c.lockedUntil(a.cfg.Now()))
		return err
	})
	if err != nil {
		return err
	}
	// A service compares the upload's checksum itself, and reading from it may cost money.
	if c.policy.To.IsDirectory() {
		if good, err := holdsShard(ctx, c.policy.To, v, p, i, pace); !good {
			return cmp.Or(err, errCopyDiffers)
		}
	}
	if wasCopied || len(all) > 0 {
		c.rewritten(name)
	}
	c.note(func(s *CopyStatus) { s.Copied, s.CopiedBytes = s.Copied+1, s.CopiedBytes+v.Size })
	return c.record(p, i, v)
}

var errCopyDiffers = errors.New("the volume returns other bytes than were written to it")

// record notes that version v in the copy holds shard i of p.
func (c *copies) record(p *catalog.Pack, i int, v bucket.Version) error {
	a := c.archive
	if a.cfg.Local == nil {
		return nil
	}
	return a.cfg.Local.SetCopiedVersion(p.Encode, i, c.id, a.cfg.Now(), local.CopiedVersion{ID: v.ID, ETag: v.ETag})
}

// pacedReader reads as fast as it may.
type pacedReader struct {
	r    io.Reader
	pace func(n int64) error
}

func (r *pacedReader) Read(p []byte) (int, error) {
	if err := r.pace(int64(len(p))); err != nil {
		return 0, err
	}
	return r.r.Read(p)
}

// lockedUntil is until when something must not be deleted, zero without locks.
func (c *copies) lockedUntil(now time.Time) time.Time {
	if !c.policy.Lock {
		return time.Time{}
	}
	return now.Add(c.policy.Keep)
}
