package member

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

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
}

// contacts knows when this node was last in steady contact with each other node, also across a
// restart. The zero value works, and is safe for concurrent use.
type contacts struct {
	mu sync.Mutex

	of map[place.NodeID]contact
}

type contact struct {
	last, saved time.Time
	upSince     time.Time // zero while the node is down
	isNew       bool      // this node has never seen it up
}

// note records which nodes are up now. Only one goroutine may call it.
func (c *contacts) note(db *local.DB, nodes []place.Node, now time.Time) (err error) {
	c.mu.Lock()
	before := c.of
	c.mu.Unlock()
	after := make(map[place.NodeID]contact, len(nodes))
	for _, n := range nodes {
		one, isKnown := before[n.ID]
		if !isKnown {
			one = loadContact(db, n.ID, now)
		}
		one.see(n.Live, now)
		if !one.last.Equal(one.saved) && (!n.Live || one.last.Sub(one.saved).Abs() >= contactSaved) {
			value, _ := json.Marshal(storedContact{contactVersion, one.last}) // a time of this node's clock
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
		return contact{last: now.Add(-contactUnknown), isNew: true}
	}
	return contact{last: stored.Last, saved: stored.Last}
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
	if isUp && now.Sub(c.upSince) >= contactSteady || c.last.After(now) { // or the clock was set back
		c.last = now
	}
}

// endedAtSitesOf returns the members at the sites of some nodes. Each has the earliest time at which
// contact with one of those nodes at its site ended. That is zero before the first note.
func (c *contacts) endedAtSitesOf(unheard []place.Node, members []catalog.Node) map[place.NodeID]time.Time {
	c.mu.Lock()
	known := maps.Clone(c.of)
	c.mu.Unlock()
	sites := map[place.SiteID]time.Time{}
	for _, n := range unheard {
		if earlier, has := sites[n.Site]; !has || known[n.ID].last.Before(earlier) {
			sites[n.Site] = known[n.ID].last
		}
	}
	ended := map[place.NodeID]time.Time{}
	for _, n := range members {
		if at, has := sites[n.Site]; has {
			ended[n.ID] = at
		}
	}
	return ended
}
