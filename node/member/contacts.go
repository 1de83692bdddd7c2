package member

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

const (
	// contactPrefix and a node's ID name a value in the local index: JSON of a storedContact.
	contactPrefix  = "contact/"
	contactVersion = 1
	// contactSaved is how often the time of an ongoing contact is saved. After a crash, contact
	// seems to have ended that much earlier at most, which errs on the safe side.
	contactSaved = 10 * time.Minute
	// contactSteady is how long a node that returns must stay up before it counts as in contact. It
	// may still be handing over what it took meanwhile.
	contactSteady = 5 * time.Minute
	// contactUnknown is how long ago contact with a node ended, if this node has never seen it up.
	contactUnknown = 24 * time.Hour
)

type storedContact struct {
	Version int       `json:"version"`
	Last    time.Time `json:"last"`
	Single  bool      `json:"single,omitempty"` // the node has ack.single
}

// contacts knows when this node was last in steady contact with each other node, also across a
// restart. The zero value works, and is safe for concurrent use.
type contacts struct {
	mu sync.Mutex

	of         map[place.NodeID]contact
	saidSingle map[place.NodeID]bool // the latest Facts.AckSingle
}

type contact struct {
	last, saved time.Time
	seenUp      time.Time // at the latest
	isSingle    bool
	upSince     time.Time // zero while the node is down
	isNew       bool      // this node has never seen it up
}

// note records which nodes are up now. Only one goroutine may call it.
func (c *contacts) note(db *local.DB, nodes []place.Node, now time.Time) (err error) {
	c.mu.Lock()
	before, saidSingle := c.of, maps.Clone(c.saidSingle)
	c.mu.Unlock()
	after := make(map[place.NodeID]contact, len(nodes))
	for _, n := range nodes {
		one, isKnown := before[n.ID]
		if !isKnown {
			one = loadContact(db, n.ID, now)
		}
		one.see(n.Live, now)
		isDue := !one.last.Equal(one.saved) && (!n.Live || one.last.Sub(one.saved).Abs() >= contactSaved)
		if isSingle, hasSaid := saidSingle[n.ID]; hasSaid && isSingle != one.isSingle {
			one.isSingle, isDue = isSingle, true
		}
		if isDue {
			value, _ := json.Marshal(storedContact{contactVersion, one.last, one.isSingle}) // a time of this node's clock
			if failed := db.Put(contactPrefix+n.ID.String(), value); failed != nil {
				err = errors.Join(err, fmt.Errorf("save the time of contact with %s: %w", n.Name, failed))
			}
			one.saved = one.last // a full disk is not asked again at once
		}
		after[n.ID] = one
	}
	c.mu.Lock()
	c.of = after
	c.mu.Unlock()
	return err
}

func loadContact(db *local.DB, node place.NodeID, now time.Time) contact {
	var stored storedContact
	if value, err := db.Get(contactPrefix + node.String()); err != nil || json.Unmarshal(value, &stored) != nil || stored.Version != contactVersion {
		return contact{last: now.Add(-contactUnknown), seenUp: now, isNew: true}
	}
	return contact{last: stored.Last, saved: stored.Last, seenUp: now, isSingle: stored.Single}
}

func (c *contact) see(isUp bool, now time.Time) {
	switch {
	case !isUp:
		c.upSince = time.Time{}
	case c.isNew:
		c.upSince, c.isNew = now.Add(-contactSteady), false
	case c.upSince.IsZero():
		c.upSince = now
	}
	if isUp {
		c.seenUp = now
	}
	if isUp && now.Sub(c.upSince) >= contactSteady || c.last.After(now) { // or the clock was set back
		c.last = now
	}
}

// noteSingle records whether a node acknowledges an image that has no second holder.
func (c *contacts) noteSingle(node place.NodeID, isSingle bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.saidSingle == nil {
		c.saidSingle = map[place.NodeID]bool{}
	}
	c.saidSingle[node] = isSingle
}

func (c *contacts) isSingle(node place.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.saidSingle[node] || c.of[node].isSingle
}

// endedAtSitesOf returns cluster.Hearing.Unheard for some nodes. Before the first note, every time
// is possible.
func (c *contacts) endedAtSitesOf(unheard []place.Node, members []catalog.Node) map[place.NodeID]cluster.Contact {
	c.mu.Lock()
	known := c.of // note replaces the map
	c.mu.Unlock()
	sites := map[place.SiteID]cluster.Contact{}
	for _, n := range unheard {
		one, isKnown := known[n.ID]
		if !isKnown && len(known) > 0 { // it has joined since this node lost its contacts
			one.last = slices.MinFunc(slices.Collect(maps.Values(known)), func(a, b contact) int { return a.last.Compare(b.last) }).last
		}
		site := sites[n.Site]
		if _, has := sites[n.Site]; !has || one.last.Before(site.Earliest) {
			site.Earliest = one.last
		}
		if latest := one.seenUp.Add(lagLook); !one.seenUp.IsZero() && latest.After(site.Latest) {
			site.Latest = latest
		}
		sites[n.Site] = site
	}
	ended := map[place.NodeID]cluster.Contact{}
	for _, n := range members {
		if site, has := sites[n.Site]; has {
			ended[n.ID] = site
		}
	}
	for _, n := range unheard {
		ended[n.ID] = cluster.Contact{Earliest: sites[n.Site].Earliest}
	}
	return ended
}
