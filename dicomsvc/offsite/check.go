package offsite

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"path"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/erasure/bucket"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A copyChecker compares the off-ring copy with the catalog and renews locks. It runs beside the
// copying, on every node. A lock is renewed once half its time has passed. Some passes also cover
// the shards of other nodes, so a node that is down or cannot reach the bucket loses none.
type copyChecker struct {
	copies    *Copier
	checkAt   time.Time               // when the next check is due
	renewAt   time.Time               // when the next check also renews locks
	renewals  int                     // the passes that have looked at locks
	checkErr  error                   // the failure of the last check
	renewErr  error                   // the failure of the last renewal
	wasShards map[bucket.Version]bool // the verdicts on versions that the last check had to read
}

func (k *copyChecker) loop(ctx context.Context) {
	c := k.copies
	for load.Pause(ctx, copyLook) == nil {
		if c.cfg.Ring.Settled() {
			_ = c.Check(ctx) // Check logs its error and keeps it in the status
		}
	}
}

// Check compares the copy with the catalog and renews locks, if either is due, and records the
// result in the status. Run calls it once a minute. It must not overlap another check.
func (c *Copier) Check(ctx context.Context) error {
	err := c.checker.checkDue(ctx)
	if ctx.Err() == nil {
		c.report(ctx, "check the off-ring copy", &c.checkErr, err)
	}
	return err
}

// checkDue checks the copy when it is time. Until then it returns the last failure again.
func (k *copyChecker) checkDue(ctx context.Context) error {
	c := k.copies
	now, every := c.cfg.Now(), c.policy.Keep/copySweeps
	if marker, err := setting.CopyPlace.Key(c.placeID()).Get(c.cfg.Catalog); err == nil && k.checkAt.IsZero() {
		k.checkAt, k.renewAt = c.loadDue(dueCheck, marker), c.loadDue(dueRenew, marker)
	}
	renew := c.locks() && !now.Before(k.renewAt) && !setting.Rehearsing(c.cfg.Catalog)
	if now.Before(k.checkAt) && !renew {
		return errors.Join(k.checkErr, k.renewErr)
	}
	pass := &copyPass{
		copies: c, began: now, renew: renew, seed: maphash.MakeSeed(), trusted: k.trusted(),
		wasShards: k.wasShards, isShards: map[bucket.Version]bool{},
	}
	if k.checkErr = pass.run(ctx); k.checkErr != nil || pass.marker == "" {
		return errors.Join(k.checkErr, k.renewErr)
	}
	k.wasShards, k.checkErr = pass.isShards, pass.readErr
	k.checkAt = now.Add(min(every, time.Duration(pass.listed/copyCheckPerLook)*copyLook))
	if renew {
		if k.renewErr = nil; pass.unrenewed > 0 {
			k.renewErr = fmt.Errorf("%d locks were not renewed: %w", pass.unrenewed, pass.lockErr)
			every = min(every, copyAgain)
		}
		k.renewAt, k.renewals = now.Add(every), k.renewals+1
	}
	c.note(func(s *Status) {
		s.Checked, s.Foreign, s.ForeignExample, s.VersionsDenied = now, pass.foreign, pass.example, pass.partial
		s.Cold, s.ColdClass = pass.cold, pass.coldClass
	})
	failed, next := errors.Join(k.checkErr, k.renewErr), k.checkAt
	if failed != nil || pass.foreign > 0 || pass.partial || pass.cold > 0 { // a restart must not hide a finding
		next = time.Time{}
	}
	return errors.Join(failed, c.saveDue(dueCheck, pass.marker, pass.listed, next),
		c.saveDue(dueRenew, pass.marker, pass.listed, k.renewAt))
}

// A copyPass is one check of the whole copy.
type copyPass struct {
	copies    *Copier
	began     time.Time
	renew     bool
	marker    string // the text that the marker must have; empty before the copy is begun
	id        uint64 // of the copy, in this node's records
	listed    int
	partial   bool         // the listing lacks older versions
	present   []uint64     // hashes of this node's shards that are in the copy
	seed      maphash.Seed // of these hashes; a collision hides a loss for one check only
	hasOwn    bool         // the listing names a shard of this node
	trusted   map[place.NodeID]bool
	cold      int
	coldClass string
	wasShards map[bucket.Version]bool // the verdicts of the previous check

	mu        sync.Mutex
	isShards  map[bucket.Version]bool // the verdicts of this check
	foreign   int
	example   string
	unrenewed int
	lockErr   error
	readErr   error
}

// run needs no marker in the copy: it touches only shards that the catalog names.
func (p *copyPass) run(ctx context.Context) error {
	c := p.copies
	want, err := setting.CopyPlace.Key(c.placeID()).Get(c.cfg.Catalog)
	if status.IsNotFound(err) || err == nil && len(want) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	p.marker, p.id = want, copyID([]byte(want))
	if err := p.checkShards(ctx); err != nil {
		return err
	}
	v, text, err := findMarker(ctx, c.to(), p.marker)
	if err != nil {
		return err
	}
	if text != p.marker { // the copying reports this; an unmounted share has lost nothing
		return p.retainKeys(ctx)
	}
	if !v.Current {
		p.alarm(copiedMarker + " was deleted or overwritten")
	}
	if p.renew {
		p.retain(ctx, v)
	}
	if c.cfg.Ring.Restoring() {
		err = p.retainKeys(ctx)
	}
	return errors.Join(err, p.checkBackup(ctx), p.markMissing(ctx))
}

func (p *copyPass) checkShards(ctx context.Context) error {
	c := p.copies
	var workers errgroup.Group
	workers.SetLimit(copyCheckAtOnce)
	defer func() { _ = workers.Wait() }() // workers put their errors into p
	for all, err := range c.to().ListVersions(ctx, copiedShards+"/") {
		if err != nil {
			return err
		}
		p.listed, p.partial = p.listed+len(all), p.partial || all[0].Partial
		pack, i, err := c.packOfCopied(ctx, all[0].Name)
		if err != nil && !status.IsNotFound(err) {
			return err
		}
		if pack == nil {
			continue
		}
		if class := all[len(all)-1].Cold; class != "" {
			p.cold, p.coldClass = p.cold+1, class
		}
		holder, good := pack.Placement[i].Node, -1
		if holder == c.self {
			known, ok, err := recordedVersion(c.cfg.Local, p.id, pack, i)
			if err != nil {
				return err
			}
			good = slices.IndexFunc(all, func(v bucket.Version) bool { return ok && v.Is(known.ID, known.ETag) })
			if p.hasOwn = true; good >= 0 || !ok && len(bucket.WithContent(all)) > 0 {
				p.present = append(p.present, maphash.Comparable(p.seed, shardOf{pack.ID, i}))
			}
		}
		renew := p.renew && !p.trusted[holder]
		if renew || len(all) > 1 {
			workers.Go(func() error {
				p.checkShard(ctx, all, good, pack, i, renew)
				return nil
			})
		}
	}
	return nil
}

// packOfCopied returns the pack and the index of the shard that an object holds. The pack is nil if
// the ring does not need the object.
func (c *Copier) packOfCopied(ctx context.Context, object string) (*catalog.Pack, int, error) {
	name, ok := shard.NameOf(path.Base(object))
	if !ok {
		return nil, 0, nil
	}
	encode, err := c.cfg.Catalog.Encode(ctx, name.Encode)
	if err != nil || encode.State != catalog.EncodeSealed {
		return nil, 0, err
	}
	p, err := c.cfg.Catalog.Pack(ctx, encode.Pack)
	if err != nil || name.Index >= p.Geometry.K || copiedName(p, name.Index) != object {
		return nil, 0, err
	}
	return p, name.Index, nil
}

// trusted returns the other nodes whose locks the next pass leaves to them.
func (k *copyChecker) trusted() map[place.NodeID]bool {
	nodes := map[place.NodeID]bool{}
	for _, n := range k.copies.cfg.Ring.Nodes() {
		nodes[n.ID] = n.Live && n.ID != k.copies.self && k.renewals%copyStandInEvery != 0
	}
	return nodes
}

// checkShard raises the alarm if the good version is hidden, and renews its lock. good is the index
// of the version that this node has recorded, or -1.
func (p *copyPass) checkShard(ctx context.Context, all []bucket.Version, good int, pack *catalog.Pack, i int, renew bool) {
	content := bucket.WithContent(all)
	if len(content) == 0 {
		return
	}
	// Versions with equal ETags are the same upload, sent twice.
	keep, differ := content[0], slices.ContainsFunc(content, func(v bucket.Version) bool { return v.ETag != content[0].ETag })
	if good >= 0 {
		keep = all[good]
	}
	hidden := all[0].DeleteMarker
	if differ && (good < 0 || keep.ETag != content[0].ETag) {
		for at, v := range content {
			if good >= 0 && at > 0 {
				break
			}
			is, err := p.holdsShard(ctx, v, pack, i)
			if err != nil { // the good version is unknown, so none may lapse
				p.locked(func() { p.readErr = fmt.Errorf("verify %s: %w", v.Name, err) })
				if renew {
					p.retain(ctx, content...)
				}
				return
			}
			if hidden = hidden || !is; is {
				if good < 0 {
					keep = v
				}
				break
			}
		}
	}
	if all[0].DeleteMarker {
		p.alarm(fmt.Sprintf("%s is hidden by delete marker %.100q", keep.Name, all[0].ID))
	} else if hidden {
		p.alarm(fmt.Sprintf("%s is overwritten by version %.100q", keep.Name, all[0].ID))
	}
	if renew {
		p.retain(ctx, keep)
	}
}

// holdsShard reads a version only once, however many checks find it.
func (p *copyPass) holdsShard(ctx context.Context, v bucket.Version, pack *catalog.Pack, i int) (is bool, err error) {
	key := bucket.Version{Name: v.Name, ID: v.ID, ETag: v.ETag}
	is, known := p.wasShards[key]
	if !known {
		is, err = holdsShard(ctx, p.copies.to(), v, pack, i, p.copies.overLine(ctx, flow.In, nil))
	}
	if err == nil {
		p.locked(func() { p.isShards[key] = is })
	}
	return is, err
}

func (p *copyPass) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *copyPass) alarm(what string) {
	p.locked(func() {
		if p.foreign++; p.example == "" || what < p.example {
			p.example = what
		}
	})
}

func (p *copyPass) retain(ctx context.Context, versions ...bucket.Version) {
	c := p.copies
	for _, v := range versions {
		if err := c.to().RenewVersion(ctx, v, c.lockFrom(c.cfg.Now()), c.policy.Keep); err != nil && !errors.Is(err, bucket.ErrNotFound) {
			p.locked(func() { p.unrenewed, p.lockErr = p.unrenewed+1, err })
		}
	}
}

// retainKeys keeps the last key backup locked while no new one can be written.
func (p *copyPass) retainKeys(ctx context.Context) error {
	c := p.copies
	if !p.renew || c.policy.KeysName == "" || !p.hasOwn && !c.cfg.Ring.Restoring() {
		return nil
	}
	all, err := c.to().Versions(ctx, c.policy.KeysName)
	if all = bucket.WithContent(all); len(all) > 0 {
		c.mu.Lock()
		own := c.keys
		c.mu.Unlock()
		p.retain(ctx, all[max(0, slices.IndexFunc(all, func(v bucket.Version) bool { return v.Is(own.ID, own.ETag) }))])
		if restored, err := setting.Restoring.Get(c.cfg.Catalog); err == nil { // an attacker may have written the newest
			if at := slices.IndexFunc(all, func(v bucket.Version) bool { return !v.Modified.After(restored.Backup) }); at > 0 {
				p.retain(ctx, all[at])
			}
		}
	}
	return err
}

// markMissing queues this node's shards for copying again if their version has vanished.
func (p *copyPass) markMissing(ctx context.Context) error {
	c := p.copies
	if c.cfg.Local == nil || c.cfg.Ring.Restoring() {
		return nil
	}
	slices.Sort(p.present)
	for pack, err := range c.cfg.Catalog.AllPacks(ctx) {
		if err != nil {
			return err
		}
		for i, slot := range pack.Placement[:pack.Geometry.K] {
			_, present := slices.BinarySearch(p.present, maphash.Comparable(p.seed, shardOf{pack.ID, i}))
			if slot.Node != c.self || present {
				continue
			}
			seen, err := c.cfg.Local.Copied(pack.Encode, i, p.id)
			if err != nil {
				return err
			}
			if seen.IsZero() || !seen.Before(p.began) { // the listing may predate the upload
				continue
			}
			known, _, err := c.cfg.Local.CopiedVersion(pack.Encode, i, p.id)
			if err == nil {
				err = c.cfg.Local.SetCopiedVersion(pack.Encode, i, p.id, time.Time{}, known)
			}
			if err != nil {
				return err
			}
			c.relist.Store(true)
			c.note(func(s *Status) { s.Missing++ })
		}
	}
	return nil
}
