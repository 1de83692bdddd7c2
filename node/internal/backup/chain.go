package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/audit/replica"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/raft/catalog"
)

// A chain is the backup in one place, as this node writes it.
type chain struct {
	*Keeper
	in      *bucket.Bucket
	lockFor time.Duration
	// needs is the index after which the chain needs the catalog's trail.
	needs atomic.Uint64
	// written is when the chain was last found to be current.
	written atomic.Pointer[time.Time]

	turn         chan struct{} // holds a token while the fields below are in use
	now          *generation   // nil if a new one has to begin
	head         Head          // of its last step, with the sizes of all audit logs
	spent        bool
	damaged      string    // the name of a generation that must not be continued
	listed       time.Time // zero if the place has to be listed
	listedFloor  uint32    // the result of floor at that time
	listedNewest uint32    // the vault's newest key epoch at that time
	keyEpoch     uint32    // the highest with which a generation of this ring epoch begins; see counts
	relocked     time.Time
	relockedUpTo string // the last file of a pass that has failed
	recipients   []string
	extended     time.Time
	// auditFault is why the steps leave out the audit log until auditRetry. The catalog must not wait for it.
	auditFault error
	auditRetry time.Time
}

// with runs f while nothing else uses the chain.
func (c *chain) with(ctx context.Context, f func() error) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *chain) put(ctx context.Context, name string, b []byte) error {
	var until time.Time
	if c.lockFor > 0 {
		until = c.cfg.LockFrom().Add(c.lockFor)
	}
	return c.in.Put(ctx, name, int64(len(b)), bytes.NewReader(b), until)
}

// advance brings the backup up to date.
func (c *chain) advance(ctx context.Context) error {
	recipients, err := c.Recipients()
	if err != nil {
		return err
	}
	if c.now != nil { // a folder that was emptied or replaced has to be listed
		if _, err := c.in.Size(ctx, c.now.partName(c.now.last(), c.now.last().parts)); errors.Is(err, bucket.ErrNotFound) {
			c.listed = time.Time{}
		}
	}
	var untidy error
	newest := c.cfg.Vault.Epochs().Newest
	if c.cfg.Now().Sub(c.listed).Abs() >= tidyEvery || !slices.Equal(recipients, c.recipients) || c.listedFloor != c.floor() || c.listedNewest != newest {
		c.recipients, c.listedFloor, c.listedNewest = recipients, c.floor(), newest
		if untidy = c.tidy(ctx); c.listed.IsZero() { // an outage must not cost a whole upload
			return untidy
		}
	}
	if len(recipients) == 0 || c.readOnly() {
		return untidy
	}
	if err = c.extend(ctx); err == nil && (c.now == nil || c.spent || c.now.keyEpoch < c.floor() || c.holdsDroppedLog()) {
		if err = c.begin(ctx); err == nil {
			err, untidy = c.extend(ctx), c.tidy(ctx)
		}
	}
	return errors.Join(err, untidy)
}

// readOnly reports whether the place must stay as it is. A restore may be a rehearsal, beside the ring
// that owns the off-ring copy.
func (c *chain) readOnly() bool { return c != c.local && c.cfg.Catalog.Restoring() }

func (c *chain) use(g *generation, h Head) {
	if c.now, c.head, c.spent = g, h, false; g == nil {
		h.Index = math.MaxUint64
	}
	c.needs.Store(h.Index)
}

// extend adds a step to the present generation, if anything has changed.
func (c *chain) extend(ctx context.Context) error {
	f, err := c.cfg.Catalog.Freeze()
	if err != nil {
		return err
	}
	defer f.Close()
	return c.extendTo(ctx, f)
}

// keepUp is extend for the pauses of long work.
func (c *chain) keepUp(ctx context.Context) error {
	if c.cfg.Now().Sub(c.extended).Abs() < every || c.readOnly() {
		return nil
	}
	return c.extend(ctx)
}

func (c *chain) extendTo(ctx context.Context, f *catalog.Frozen) error {
	if c.now == nil {
		return nil
	}
	if err := c.checkKeys(); err != nil {
		return err
	}
	now, before := c.cfg.Now(), c.head
	c.extended = now
	next, err := c.content(ctx, f, before)
	next.rows = func(take catalog.RowFunc) error { return f.Changed(ctx, before.Index, before.RingTime, take) }
	switch err = errors.Join(err, c.putKeys(ctx, c.now)); {
	case err != nil:
	case f.Index < before.Index || f.Index == before.Index && next.audit == nil:
		err = next.rows(nil) // which only checks the history
	default:
		head := next.Head
		if (c.now.last().number+1)%sizesEvery != 0 {
			next.Audit = maps.Clone(head.Audit)
			maps.DeleteFunc(next.Audit, func(log string, size int64) bool { return size == before.Audit[log] })
		}
		if err = c.now.write(c.cfg.Vault, now, next, func(name string, b []byte) error { return c.put(ctx, name, b) }); err == nil {
			c.head = head
			c.needs.Store(head.Index)
		}
	}
	if errors.Is(err, catalog.ErrTrailGap) {
		c.abandon()
		return nil
	}
	if err == nil {
		c.written.Store(&now)
	}
	return err
}

// checkKeys fails on a node that was away during a change of keys. A restore could not open its steps.
func (c *chain) checkKeys() error {
	if using := c.cfg.Vault.Epoch(); using < c.keyEpoch {
		return fmt.Errorf("the backup waits until this node has gone from key epoch %d to %d; see the job \"destroy old keys\"", using, c.keyEpoch)
	}
	return nil
}

// abandon ends the present generation, because it cannot be continued.
func (c *chain) abandon() {
	c.damaged = c.now.name
	c.use(nil, Head{})
}

// predatesMending reports whether a generation may hold another version of a mended audit log.
func (h Head) predatesMending(log string) bool {
	plain, mended := strings.CutSuffix(log, replica.MendedSuffix)
	return mended && h.Audit[plain] > 0 && h.Audit[log] == 0
}

// holdsDroppedLog reports whether a mended audit log needs a new generation. A restore keeps the
// first version that it reads.
func (c *chain) holdsDroppedLog() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(c.cfg.AuditSizes())), c.head.predatesMending)
}

// content returns the step that leads from an earlier one to f, without its rows.
func (c *chain) content(ctx context.Context, f *catalog.Frozen, before Head) (next content, err error) {
	next.Head = Head{From: before.Index, Index: f.Index, KeyEpoch: c.cfg.Vault.Epoch(), Audit: map[string]int64{}}
	maps.Copy(next.Audit, before.Audit)
	since := maps.Clone(next.Audit)
	for log, size := range c.cfg.AuditSizes() {
		if before.predatesMending(log) {
			since[log] = math.MaxInt64 // it waits for the next generation
		} else if size > before.Audit[log] && (c.auditFault == nil || !c.cfg.Now().Before(c.auditRetry)) {
			next.Audit[log] = size
			next.audit = func(w io.Writer) error {
				c.auditFault, c.auditRetry = c.cfg.WriteAudit(ctx, w, since), c.cfg.Now().Add(auditPause)
				return c.auditFault
			}
		}
	}
	next.RingTime, err = f.Time()
	return next, err
}

// A start is the state with which a generation begins. The catalog keeps its trail until it is closed.
type start struct {
	*catalog.Frozen
	at       time.Time
	keyEpoch uint32
	close    func() // may be called again
}

func (k *Keeper) takeStart(keyEpoch uint32) (start, error) {
	k.beginning.Add(1)
	f, err := k.cfg.Catalog.Freeze()
	if err != nil {
		k.beginning.Add(-1)
		return start{}, err
	}
	return start{f, k.cfg.Now(), keyEpoch, sync.OnceFunc(func() {
		_ = f.Close() // only read
		k.beginning.Add(-1)
	})}, nil
}

// begin writes a new generation of the present state.
func (c *chain) begin(ctx context.Context) error {
	if c == c.local {
		if err := c.cfg.Room(); err != nil {
			return err
		}
	}
	from, err := c.takeStart(max(c.floor(), c.keyEpoch)) // the off-ring copy gives up old keys before the node does
	if err != nil {
		return err
	}
	defer from.close()
	return c.beginAt(ctx, from)
}

// beginAt writes a new generation. That can take hours, so the present one goes on meanwhile.
func (c *chain) beginAt(ctx context.Context, from start) error {
	if err := c.checkKeys(); err != nil {
		return err
	}
	f, g := from.Frozen, newGeneration(c.in, c.cfg.Vault.Ring(), c.cfg.RingEpoch, from.keyEpoch, from.at)
	first, err := c.content(ctx, f, Head{})
	first.rows = func(take catalog.RowFunc) error { return f.Rows(ctx, take) }
	if c.listed = (time.Time{}); err == nil { // so the next listing removes a failed attempt
		err = c.putKeys(ctx, g)
	}
	if err == nil {
		err = g.write(c.cfg.Vault, g.began, first, func(name string, b []byte) error {
			return errors.Join(c.keepUp(ctx), c.put(ctx, name, b))
		})
	}
	if err == nil {
		c.use(g, first.Head)
		c.keyEpoch = max(c.keyEpoch, g.keyEpoch)
	}
	return err
}

// keyed returns when a file of keys was written.
func (g *generation) keyed(i int) time.Time {
	at, _ := time.Parse(timeLayout, g.keys[i][len(g.name+"/keys-"):][:len(timeLayout)])
	return at
}

// dueKeys returns the keys that putKeys would write, or nil.
func (c *chain) dueKeys(g *generation) (bundle []byte, tag string) {
	bundle = c.cfg.Vault.BundleFrom(g.keyEpoch)
	tag = fmt.Sprintf("%.8x", c.cfg.Vault.MAC("osteon backup keys", bundle, []byte(strings.Join(c.recipients, " "))))
	if len(c.recipients) == 0 || len(g.keys) > 0 && keysName.FindStringSubmatch(g.keys[len(g.keys)-1])[1] == tag {
		return nil, ""
	}
	return bundle, tag
}

// putKeys gives a generation the present keys for the present recipients, unless it has them.
func (c *chain) putKeys(ctx context.Context, g *generation) error {
	bundle, tag := c.dueKeys(g)
	if bundle == nil {
		return nil
	}
	var file bytes.Buffer
	locked, err := rescue.Lock(&file, c.recipients, "")
	if err != nil {
		return err
	}
	if _, err := locked.Write(bundle); err != nil {
		return err
	}
	if err := locked.Close(); err != nil {
		return err
	}
	at := c.cfg.Now()
	if len(g.keys) > 0 { // the newest file must come last, whatever the clock does
		last := g.keyed(len(g.keys) - 1)
		at = last.Add(max(at.Sub(last), time.Millisecond))
	}
	name := fmt.Sprintf("%s/keys-%s-%s-%s.age", g.name, at.UTC().Format(timeLayout), tag, sumOf(file.Bytes()))
	if err := c.put(ctx, name, file.Bytes()); err != nil {
		return err
	}
	g.keys = append(g.keys, name)
	return nil
}
