// Package copysetting decides where a node's off-ring copy goes: to the location in the node's
// configuration, or else to the one that an admin has stored in the ring.
//
// A node without a location begins to use the stored one while it runs; see [Choice.Await]. Its
// services then hold on to that bucket, so the node must open again to follow a change. Only an
// admin's call of [Choice.Apply] causes that.
package copysetting

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/load"
	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/status"
	"osteon/erasure/bucket"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// probeTimeout bounds the test of a location. The test object is locked for as long.
const probeTimeout = 30 * time.Second

// awaitEvery is how often a node without a location looks for one in its catalog.
const awaitEvery = time.Second

// consentFile, in a node's data directory, lets an admin end the copy once.
const consentFile = "end-copy"

// A Choice is the location of the off-ring copy that a node has opened.
type Choice struct {
	// Watch is the file system of a configured bucket. It may be nil.
	Watch *Watch

	member  *member.Member
	follows bool // the node uses the stored location
	opened  *atomic.Pointer[opened]
	reopen  func()
}

// opened is the location in use. Its bucket is nil if the node has no copy.
type opened struct {
	at     setting.Location
	bucket *bucket.Bucket
}

// Open chooses the location. configured is the bucket of the node's configuration, or nil.
// reopen must make the node stop in order and open again; it must not block.
func Open(m *member.Member, configured *bucket.Bucket, lock bool, reopen func()) (*Choice, error) {
	c := &Choice{member: m, opened: new(atomic.Pointer[opened]), reopen: reopen}
	c.opened.Store(&opened{setting.Location{Lock: lock}, configured})
	if c.follows = configured == nil && !m.Self().Witness; !c.follows {
		return c, nil
	}
	return c, c.openStored()
}

// Bucket returns the location in use, or nil if the node has no copy.
func (c *Choice) Bucket() *bucket.Bucket { return c.opened.Load().bucket }

// Locks reports whether objects are locked in the location.
func (c *Choice) Locks() bool { return c.opened.Load().at.Lock }

// openStored opens the stored location, if the ring has one.
func (c *Choice) openStored() error {
	at, err := c.stored()
	if err != nil || at.To == "" {
		return err
	}
	b, err := c.open(at)
	if err == nil {
		c.opened.Store(&opened{at, b})
	}
	return err
}

// Await blocks until a node without a location has opened the stored one, and then returns true.
// It returns false when ctx ends, and at once if the node has a location or needs none.
func (c *Choice) Await(ctx context.Context) bool {
	const name = "open the off-ring copy"
	if !c.follows || c.Bucket() != nil {
		return false
	}
	for load.Pause(ctx, awaitEvery) == nil {
		if !c.member.CaughtUp() { // a node that joins sees the ring's earlier locations first
			continue
		}
		if err := c.openStored(); err != nil {
			c.member.Jobs().Report(ctx, name, err)
			continue
		}
		if c.member.Jobs().Forget(name); c.Bucket() != nil {
			return true
		}
	}
	return false
}

// IsPending reports whether the node must open again to use the stored location.
func (c *Choice) IsPending() bool {
	at, err := c.stored()
	now := c.opened.Load()
	return c.follows && err == nil && now.bucket != nil && at != now.at
}

// IsConfigured reports whether the node's configuration names the location.
func (c *Choice) IsConfigured() bool { return !c.follows && c.Bucket() != nil }

// Set tests a location from this node, and stores it in the ring. An empty To removes the stored
// location. Errors: config.ErrUsage, and status.ErrConflict before edition 7.
func (c *Choice) Set(ctx context.Context, by catalog.Principal, at setting.Location) error {
	if err := c.member.CheckQuorum(ctx); err != nil {
		return err
	}
	switch {
	case !c.member.Catalog().Reached(setting.EditionChecklist):
		return fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	case c.member.Self().Witness:
		return fmt.Errorf("%w: a witness cannot test the location; open the console of a node that stores images", config.ErrUsage)
	case c.IsConfigured() && at.To != "":
		return fmt.Errorf("%w: this node's configuration sets copy.to; change it there", config.ErrUsage)
	}
	change := setting.CopyLocation.Remove()
	if at.To != "" {
		if err := c.test(ctx, at); err != nil {
			return err
		}
		change = setting.CopyLocation.Put(at)
	}
	if err := c.mayReplace(ctx, at); err != nil {
		return err
	}
	return c.member.Do(ctx, by, change)
}

// mayReplace refuses to end a copy's locks. It ends a copy only for a caller who also controls
// this machine, or if the storage answers that it has no copy. An outage proves nothing.
func (c *Choice) mayReplace(ctx context.Context, next setting.Location) error {
	now, err := c.stored()
	if err != nil || now.To == "" {
		return err
	}
	if next.To == now.To && next.Endpoint == now.Endpoint {
		if now.Lock && !next.Lock {
			return fmt.Errorf("%w: the copy in this bucket has object lock, which must stay on", config.ErrUsage)
		}
		return nil
	}
	consent := filepath.Join(c.member.Dir(), consentFile)
	if c.member.Env().FS.Remove(consent) == nil {
		return nil
	}
	state := "still works"
	if holds, err := c.holdsCopy(ctx, now); err != nil {
		state = fmt.Sprintf("may only be away for now (%v)", err)
	} else if !holds {
		return nil
	}
	return fmt.Errorf("%w: the copy in %s %s; to end it, create the empty file %s on node %s, and save again",
		config.ErrUsage, now.To, state, consent, c.member.Self().Name)
}

// holdsCopy returns an error unless the storage itself answers.
func (c *Choice) holdsCopy(ctx context.Context, at setting.Location) (bool, error) {
	b, err := c.open(at)
	if err == nil && b.IsDirectory() {
		_, err = c.shareAt(at.To).Stat(at.To)
	}
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return offsite.Holds(ctx, b, c.member.Self().Ring)
}

// A Restart asks a node to use the stored location.
type Restart struct {
	// AcceptedStops is how many stops the caller has seen in the node's restart check, and accepts.
	AcceptedStops int `json:"accepted_stops,omitempty"`
}

// Apply tests the stored location, and has the node open again. It does nothing if the node is not
// behind the setting. Errors: config.ErrUsage, and status.ErrConflict if the restart would stop
// more than the caller accepts.
func (c *Choice) Apply(ctx context.Context, duties *safety.Duties, req Restart) error {
	if err := c.member.CatchUp(ctx); err != nil || !c.IsPending() {
		return err
	}
	at, err := c.stored()
	if err == nil && at.To != "" {
		err = c.test(ctx, at)
	}
	if err != nil {
		return err
	}
	check, err := duties.ChangeNode(ctx, c.member.System(), c.member.Self().Node.String(), "restart-check", safety.DutyRequest{})
	if err != nil {
		return err
	}
	if len(check.Stops) > max(req.AcceptedStops, 0) {
		return fmt.Errorf("%w: while node %s is away, %s. Start any node that is down, or accept this with accepted_stops %d",
			status.ErrConflict, check.Node, strings.Join(check.Stops, "; "), len(check.Stops))
	}
	c.member.Env().Log.Info("node restarting for the new location of the off-ring copy", "to", at.To)
	c.reopen()
	return nil
}

func (c *Choice) stored() (setting.Location, error) {
	at, err := setting.CopyLocation.Get(c.member.Catalog())
	if errors.Is(err, catalog.ErrNotFound) {
		err = nil
	}
	return at, err
}

func (c *Choice) open(at setting.Location) (*bucket.Bucket, error) {
	return bucket.Open(bucket.Config{
		To: at.To, Endpoint: at.Endpoint, Region: at.Region,
		AccessKey: at.AccessKey, SecretKey: at.SecretKey, FS: c.shareAt(at.To),
	})
}

func (c *Choice) test(ctx context.Context, at setting.Location) error {
	if setting.Rehearsing(c.member.Catalog()) {
		return fmt.Errorf("%w: a rehearsal writes to no copy, so it cannot test one; set copy.to in the configuration", config.ErrUsage)
	}
	err := c.checkForm(at)
	var b *bucket.Bucket
	if err == nil {
		b, err = c.open(at)
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		var until time.Time
		if at.Lock {
			until = c.member.Clocks().Machine().Add(probeTimeout)
		}
		err = offsite.Probe(ctx, b, c.member.Self().Ring, until)
	}
	if err != nil {
		return fmt.Errorf("%w: node %s cannot use this location: %v", config.ErrUsage, c.member.Self().Name, err)
	}
	return nil
}

// checkForm finds the faults that need no request.
func (c *Choice) checkForm(at setting.Location) error {
	isS3 := strings.HasPrefix(at.To, "s3://")
	switch {
	case isS3 && (at.AccessKey == "" || at.SecretKey == ""):
		return errors.New("a bucket needs an access key and a secret key")
	case isS3 && strings.Contains(at.Endpoint, "@"):
		return errors.New("the endpoint must not hold a user or a password")
	case isS3:
		return nil
	case !filepath.IsAbs(at.To):
		return errors.New("give s3://BUCKET/PREFIX, or the path at which the share is mounted, such as /mnt/copy")
	case at != setting.Location{To: at.To}:
		return errors.New("a directory takes no endpoint, region, keys or lock")
	}
	if _, err := c.shareAt(at.To).Stat(at.To); err != nil {
		return fmt.Errorf("%w; check that the volume is mounted there", err)
	}
	return nil
}
