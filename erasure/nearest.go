package erasure

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"time"

	"osteon/erasure/place"
)

const (
	// A site's distance is its shortest round trip in the last distanceKept. A longer one mostly
	// shows the queues of our own traffic.
	distanceKept = 2 * time.Minute
	// Sites count as equally near within distanceSlack plus a quarter, and share the copies.
	distanceSlack = 2 * time.Millisecond
)

// distances tracks how far the other sites are. It is safe for concurrent use.
type distances struct {
	mu sync.Mutex
	to map[place.SiteID]distance
}

type distance struct {
	roundTrip time.Duration
	seen      time.Time
}

// sort puts the nodes of nearer sites first, and keeps the order among equally near ones. A site
// that was never measured comes last.
func (d *distances) sort(cfg *Config, nodes []place.Node) {
	if cfg.RoundTrip == nil || len(nodes) < 2 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	now, nearest := cfg.Now(), time.Hour
	for _, n := range nodes {
		was, known := d.to[n.Site]
		if rtt, ok := cfg.RoundTrip(n.ID); ok && (!known || rtt <= was.roundTrip || now.Sub(was.seen).Abs() > distanceKept) {
			d.to[n.Site] = distance{rtt, now}
		}
		if is, known := d.to[n.Site]; known {
			nearest = min(nearest, is.roundTrip)
		}
	}
	rank := func(n place.Node) time.Duration {
		if is, known := d.to[n.Site]; known {
			return max(is.roundTrip, nearest+nearest/4+distanceSlack)
		}
		return math.MaxInt64
	}
	slices.SortStableFunc(nodes, func(a, b place.Node) int { return cmp.Compare(rank(a), rank(b)) })
}

// order makes a reader prefer the shards of nearer sites among those of other sites.
func (d *distances) order(cfg *Config, r *PackReader, slots place.Placement) {
	var far []place.Node
	for _, i := range r.order {
		if r.spec.Sources[i].Cost == 2 {
			far = append(far, place.Node{ID: slots[i].Node, Site: slots[i].Site})
		}
	}
	d.sort(cfg, far)
	rank := func(i int) int {
		return slices.IndexFunc(far, func(n place.Node) bool { return n.ID == slots[i].Node })
	}
	slices.SortStableFunc(r.order, func(a, b int) int {
		return cmp.Or(cmp.Compare(r.spec.Sources[a].Cost, r.spec.Sources[b].Cost), cmp.Compare(rank(a), rank(b)))
	})
}
