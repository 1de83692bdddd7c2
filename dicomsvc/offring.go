package dicomsvc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/shard"
	"osteon/node/bucket"
	"osteon/raft/catalog"
)

// CopyPolicy says where the off-ring copy is. It gets the first K shards of every pack, each from the node that has it, encrypted as they lie on
// its disk: as many as it takes to read everything, with the keys of osteon backup.
type CopyPolicy struct {
	// To is the same place at all nodes; nil: there is no copy.
	To *bucket.Bucket
	// Keep is how long the copy keeps what the ring no longer has. Default 30 days.
	Keep time.Duration
	// Lock has the bucket refuse to delete a shard for that long, whoever asks; the leader renews it while the ring has the shard.
	Lock bool
	// Keys puts the key table in escrow there, locked until a time; false when there is none. nil: never.
	Keys func(ctx context.Context, until time.Time) (done bool, err error)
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
}

// Names in the copy. What the ring has given up is noted as gone/TIME-FILE, with the Unix time when that was seen.
const (
	copiedShards = "shards"
	copiedGone   = "gone"
	copiedMarker = "ring" // whose copy it is, and which
)

type copies struct {
	archive *Archive
	policy  CopyPolicy
	marked  string // what its marker says
	id      uint64 // of the place, for the records of what is there
	pace    scrubPace
	last    uint32    // number of the last pack up to which nothing is left to copy; 0: all are to be gone through
	wholeAt time.Time // when all were
	made    int64     // what repair had brought here by then, which may not be in the copy
	keysAt  time.Time
	sweepAt time.Time
	unswept error                        // why the last sweep failed
	eraseAt map[place.EncodeID]time.Time // when it is tried next to remove what was erased, see erase
	done    chan struct{}                // closed when copyLoop has ended

	mu      sync.Mutex
	status  CopyStatus
	copying place.PackID // a shard of it is on its way into the copy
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
	c.pace = scrubPace{arrived: &a.pace.arrived, reading: &a.reading, rate: c.policy.Rate}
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
		why := ""
		if err != nil {
			why = err.Error()
			a.cfg.Log.Error("off-ring copy not up to date, tried again", "err", err)
		}
		c.note(func(s *CopyStatus) { s.Why = why })
	}
}

func (c *copies) work(ctx context.Context) error {
	if err := c.begin(ctx); err != nil {
		return err
	}
	now := c.archive.cfg.Now()
	last, err := c.archive.catalog.LastPack(ctx)
	if err != nil {
		return err
	}
	err = errors.Join(c.erase(ctx), c.sweepDue(ctx), c.putKeys(ctx))
	if made := c.archive.repairs.madeBytes.Load(); made != c.made || now.Sub(c.wholeAt).Abs() >= copyAgain {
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

// marker returns what the place says of itself, empty when it says nothing.
func (c *copies) marker(ctx context.Context) (string, error) {
	f, err := c.policy.To.Open(ctx, copiedMarker)
	if errors.Is(err, bucket.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.NewSectionReader(f, 0, min(f.Size(), 128)))
	return string(text), err
}

// there returns nil while the place is the one that begin has found.
func (c *copies) there(ctx context.Context) error {
	if have, err := c.marker(ctx); err != nil || have != c.marked {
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
	have, err := c.marker(ctx)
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
		sum := sha256.Sum256(want)
		c.marked, c.id = have, binary.LittleEndian.Uint64(sum[:])
		return nil
	case !c.looksAfter():
		return errNotBegun
	case !own:
		var id [16]byte
		if _, err := io.ReadFull(a.cfg.Rand, id[:]); err != nil {
			return err
		}
		have = fmt.Sprintf("%s %x", a.cfg.Ring, id)
		if err := to.Put(ctx, copiedMarker, int64(len(have)), strings.NewReader(have), time.Time{}); err != nil {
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

// putKeys puts the key table in escrow beside the shards, once a day.
func (c *copies) putKeys(ctx context.Context) error {
	if c.policy.Keys == nil || !c.looksAfter() || c.archive.cfg.Now().Sub(c.keysAt) < copyKeysEvery {
		return nil
	}
	done, err := c.policy.Keys(ctx, c.lockedUntil(c.archive.cfg.Now()))
	if done && err == nil {
		c.keysAt = c.archive.cfg.Now()
	}
	return err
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
			switch seen, err := c.seen(p, i); {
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
			case now.Looked.Sub(seen) >= copySeen && len(again) < copyListMax:
				again = append(again, due)
			}
		}
	}
	c.note(func(s *CopyStatus) {
		s.Shards, s.Waiting, s.WaitingBytes, s.Oldest, s.Looked = now.Shards, now.Waiting, now.WaitingBytes, now.Oldest, now.Looked
	})
	return append(waiting, again...), nil
}

// copyAll copies shards. One that cannot be copied does not hold up the others.
func (c *copies) copyAll(ctx context.Context, all []copyDue) error {
	a := c.archive
	var failed error
	for _, due := range all {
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

// seen returns when a shard was last seen in the copy, the zero time when it never was.
func (c *copies) seen(p *catalog.Pack, i int) (time.Time, error) {
	if c.archive.cfg.Local == nil {
		return time.Time{}, nil
	}
	return c.archive.cfg.Local.Copied(p.Encode, i, c.id)
}

func copiedName(p *catalog.Pack, i int) string {
	return shard.Path(vfs.Default, copiedShards, p.Encode, i)
}

// copyShard puts a shard into the copy, unless another node did that before the shard moved here. It is read and compared first: what is damaged
// is mended, not copied.
func (c *copies) copyShard(ctx context.Context, p *catalog.Pack, i int) error {
	a, name := c.archive, copiedName(p, i)
	pace := func(n int64) error { return c.pace.wait(ctx, n) }
	if _, err := a.patrol.attend(ctx, p, i, pace); err != nil {
		return err
	}
	ref, err := a.packRef(p)
	if err != nil {
		return err
	}
	err = a.store.ShardFile(ref, i, func(r io.Reader, size int64) error {
		if err := c.there(ctx); err != nil {
			return err
		}
		there, err := c.policy.To.Size(ctx, name)
		if err != nil && !errors.Is(err, bucket.ErrNotFound) {
			return err
		}
		if err == nil && there == size {
			if err = c.compare(ctx, p, i, pace); err == nil || ctx.Err() != nil {
				return err
			}
			a.cfg.Log.Warn("damaged shard found in the off-ring copy, it is written again", "pack", p.ID, "shard", i, "err", err)
		}
		if err := c.policy.To.Put(ctx, name, size, &pacedReader{r: r, pace: pace}, c.lockedUntil(a.cfg.Now())); err != nil {
			return err
		}
		if err := c.compare(ctx, p, i, pace); err != nil {
			return err
		}
		c.note(func(s *CopyStatus) { s.Copied, s.CopiedBytes = s.Copied+1, s.CopiedBytes+size })
		return nil
	})
	if err != nil || a.cfg.Local == nil {
		return err
	}
	return a.cfg.Local.SetCopied(p.Encode, i, c.id, a.cfg.Now())
}

// compare reads a shard in the copy and returns an error unless it is that of the ring. What a service keeps it compares with checksums itself, and
// reading it back may cost money: only a directory is read.
func (c *copies) compare(ctx context.Context, p *catalog.Pack, i int, pace func(n int64) error) (err error) {
	if !c.policy.To.IsDirectory() {
		return nil
	}
	f, err := c.policy.To.Open(ctx, copiedName(p, i))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	s, err := shard.OpenFrom(f, f.Size(), p.ID, p.Encode, i)
	if err != nil {
		return err
	}
	root, err := s.VerifyPaced(ctx, pace)
	if err == nil && root != p.Roots[i] {
		err = erasure.ErrRootMismatch
	}
	return err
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
