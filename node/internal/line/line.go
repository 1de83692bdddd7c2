// Package line holds the background traffic of each site to the limit that an admin has set.
//
// The limit is a setting of the ring. Each node's [Keeper] gives the node's scheduler an equal share
// of it among the nodes of the site that have such traffic at the moment.
package line

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/load"
	"osteon/dicomsvc/parse"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
)

const (
	version = 1
	// rateMin is 1 Mbit/s. Below that, the streams of a site would time out while they wait for their turn.
	rateMin = 1_000_000 / 8
	// A Keeper looks every lookEvery, and counts another node as busy for heardFor after its last word.
	lookEvery, heardFor = time.Second, 2500 * time.Millisecond
)

// Get returns the limit of a site, or the zero value if it has none.
func Get(cat *catalog.Catalog, site place.SiteID) (setting.SiteLimit, error) {
	limit, err := setting.SiteLimits.Key(string(site)).Get(cat)
	if errors.Is(err, catalog.ErrNotFound) {
		err = nil
	}
	return limit, err
}

// Set changes the limit of a site. rate and hours are as an admin typed them, and nil keeps a value.
// The rate "none" removes the limit. Errors: config.ErrUsage, catalog.ErrEdition and those of the ring.
func Set(ctx context.Context, m *member.Member, by catalog.Principal, site place.SiteID, rate, hours *string) (setting.SiteLimit, error) {
	limit, err := Get(m.Catalog(), site)
	if err == nil && !m.Catalog().Reached(setting.EditionLines) {
		err = catalog.ErrEdition
	}
	if err != nil {
		return limit, err
	}
	key := setting.SiteLimits.Key(string(site))
	if rate != nil && slices.Contains([]string{"none", config.Off}, strings.ToLower(parse.Trim(*rate))) {
		return setting.SiteLimit{}, m.Do(ctx, by, key.Remove())
	}
	if limit, err = change(limit, rate, hours); err != nil {
		return limit, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return limit, m.Do(ctx, by, key.Put(limit))
}

func change(limit setting.SiteLimit, rate, hours *string) (_ setting.SiteLimit, err error) {
	limit.Version = version
	if rate == nil && limit.Rate == 0 {
		return limit, errors.New("the site has no limit yet; give a rate such as 20Mbit")
	}
	if rate != nil {
		if limit.Rate, err = parse.Rate(*rate); err != nil {
			return limit, err
		}
	}
	if limit.Rate < rateMin {
		return limit, errors.New("the rate must be at least 1Mbit; to remove the limit, give the rate none")
	}
	if hours != nil {
		part, err := parse.Hours(*hours)
		if err != nil {
			return limit, err
		}
		limit.Hours = part.String()
	}
	return limit, nil
}

// MeanRate returns the bytes a second that the strictest limit of the nodes' sites allows over a whole
// day, for work that could otherwise move free bytes a second.
func MeanRate(cat *catalog.Catalog, nodes []place.Node, free float64) float64 {
	mean := free
	for _, n := range nodes {
		limit, _ := Get(cat, n.Site)        // a faulty one limits nothing
		part, _ := parse.Hours(limit.Hours) // Set has checked them
		if share := part.Length().Hours() / 24; limit.Rate > 0 {
			mean = min(mean, share*float64(limit.Rate)+(1-share)*free)
		}
	}
	return mean
}

// A Keeper applies the limit of this node's site.
type Keeper struct {
	Member    *member.Member
	Scheduler *flow.Scheduler
	Now       func() time.Time

	mu    sync.Mutex
	heard [2]map[place.NodeID]time.Time // by flow.Direction
}

// Run keeps the scheduler's limits up to date until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	k.heard = [2]map[place.NodeID]time.Time{{}, {}}
	k.Member.Handle(member.CallLine, k.hear)
	var telling sync.WaitGroup
	defer telling.Wait()
	var spent [2]int64
	for err := error(nil); err == nil; err = load.Pause(ctx, lookEvery) {
		rate := k.rate()
		var busy [2]bool
		for _, d := range []flow.Direction{flow.Out, flow.In} {
			now := k.Scheduler.Spent(d)
			busy[d], spent[d] = now-spent[d] > rate/100, now // requests and answers alone do not count
			k.Scheduler.SetLimit(d, rate/int64(1+k.others(d)))
		}
		if rate > 0 && busy != [2]bool{} {
			k.tell(ctx, &telling, busy)
		}
	}
}

// rate returns the limit that holds now, or 0.
func (k *Keeper) rate() int64 {
	limit, err := Get(k.Member.Catalog(), k.Member.Self().Site)
	if err != nil || limit.Hours == "" {
		return limit.Rate
	}
	now := k.Now()
	name, _ := setting.Timezone.Key(string(k.Member.Self().Site)).Get(k.Member.Catalog()) // a site need not have one
	if zone, _ := config.LoadZone(name); zone != nil {                                    // the node logs an unknown one when it searches
		now = now.In(zone)
	}
	if part, _ := parse.Hours(limit.Hours); !part.Includes(now) { // Set has checked them
		return 0
	}
	return limit.Rate
}

// tell lets the other nodes of the site know in which directions this one has background traffic.
func (k *Keeper) tell(ctx context.Context, telling *sync.WaitGroup, busy [2]bool) {
	request, _ := json.Marshal(member.Request{Line: &busy}) // booleans cannot fail
	self := k.Member.Self()
	for _, n := range k.Member.Topology().Placed() {
		if n.Site == self.Site && n.ID != self.Node && n.Live && n.Data {
			telling.Go(func() { // ends within lookEvery
				ctx, cancel := context.WithTimeout(ctx, lookEvery)
				defer cancel()
				_, _ = k.Member.Link().Call(ctx, n.ID, link.KindAdmin, request) // the next look tells it again
			})
		}
	}
}

func (k *Keeper) hear(_ context.Context, from place.NodeID, req member.Request) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for d, isBusy := range req.Line {
		if isBusy {
			k.heard[d][from] = k.Now()
		}
	}
	return nil, nil
}

// others counts the other nodes of the site that are busy in a direction.
func (k *Keeper) others(d flow.Direction) int {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, at := range k.heard[d] {
		if k.Now().Sub(at).Abs() > heardFor {
			delete(k.heard[d], id)
		}
	}
	return len(k.heard[d])
}
