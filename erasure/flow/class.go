package flow

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"
)

// A Class is the rank of some work. A lower value comes first. The values travel between nodes.
type Class uint8

// The classes.
const (
	// Store is work that keeps the ring able to receive images.
	Store Class = iota
	// Person is a read that somebody waits for. Work without a class has this one.
	Person
	// Heavy is a read of somebody who has lately read much more than the others.
	Heavy
	// Background is the ring's own work, and that of callers who are marked as bulk.
	Background

	classes = 4
)

// A Rank returns the present class of some work. It must be quick and safe for concurrent use.
type Rank func() Class

type (
	rankKey    struct{}
	accountKey struct{}
)

// With returns a context whose work has the class that rank returns.
func With(ctx context.Context, rank Rank) context.Context {
	return context.WithValue(ctx, rankKey{}, rank)
}

// InBackground returns a context whose work has the class Background.
func InBackground(ctx context.Context) context.Context {
	return With(ctx, func() Class { return Background })
}

// RankOf returns the rank of the work of a context.
func RankOf(ctx context.Context) Rank {
	if rank, ok := ctx.Value(rankKey{}).(Rank); ok {
		return rank
	}
	return func() Class { return Person }
}

// ClassOf returns the present class of the work of a context.
func ClassOf(ctx context.Context) Class { return RankOf(ctx)() }

// IsBackground reports whether the work of a context has the class Background. Unlike ClassOf, it does
// not count a reader as active.
func IsBackground(ctx context.Context) bool {
	return ctx.Value(accountKey{}) == nil && ClassOf(ctx) == Background
}

// HasClass reports whether somebody has given the work of a context a class.
func HasClass(ctx context.Context) bool { return ctx.Value(rankKey{}) != nil }

const (
	// The two sums of an account lose half of their bytes in these times.
	recentHalfLife, dailyHalfLife = time.Minute, 24 * time.Hour
	// A reader is Heavy if it has lately fetched more than heavyFactor times as much as another
	// active reader, plus heavySlack. A reader who is alone at its node is Heavy from heavyAlone on,
	// because it may share its line with the readers of other nodes.
	heavyFactor, heavySlack, heavyAlone = 2, 1 << 20, 32 << 20
	// accountsMax bounds the readers that are remembered. The lighter half is forgotten then.
	accountsMax = 4096
)

// accounts knows how much each reader has fetched from other nodes and from shard disks.
type accounts struct {
	mu     sync.Mutex
	byName map[string]*account
	active []*account // those that have fetched in the last activeFor, and some older ones
}

type account struct {
	all           *accounts
	now           func() time.Time
	at            time.Time // of the last Charge
	recent, daily float64   // as of then
	fetched       time.Time // when its work last asked for its class
}

// ForReader returns a context for the reads of a named caller. Their class is Person or Heavy.
func (s *Scheduler) ForReader(ctx context.Context, name string, now func() time.Time) context.Context {
	all := &s.accounts
	all.mu.Lock()
	defer all.mu.Unlock()
	a := all.byName[name]
	if a == nil {
		all.makeRoom(now())
		a = &account{all: all, now: now}
		all.byName[name] = a
	}
	return context.WithValue(With(ctx, a.class), accountKey{}, a)
}

func (all *accounts) makeRoom(now time.Time) {
	if all.byName == nil {
		all.byName = map[string]*account{}
	}
	if len(all.byName) < accountsMax {
		return
	}
	sums := make([]float64, 0, len(all.byName))
	for _, a := range all.byName {
		sums = append(sums, a.faded(a.daily, now, dailyHalfLife))
	}
	slices.Sort(sums)
	for name, a := range all.byName {
		if a.faded(a.daily, now, dailyHalfLife) <= sums[len(sums)/2] {
			delete(all.byName, name)
		}
	}
}

// faded returns what is left of a sum by now.
func (a *account) faded(sum float64, now time.Time, halfLife time.Duration) float64 {
	return sum * math.Exp2(-float64(max(0, now.Sub(a.at)))/float64(halfLife))
}

func (a *account) class() Class {
	all, now := a.all, a.now()
	all.mu.Lock()
	defer all.mu.Unlock()
	a.fetched = now
	all.active = slices.DeleteFunc(all.active, func(o *account) bool { return o == a || !isActive(o.fetched, now) })
	limit := math.Inf(1)
	for _, o := range all.active {
		limit = min(limit, heavyFactor*o.faded(o.recent, now, recentHalfLife)+heavySlack)
	}
	if len(all.active) == 0 {
		limit = heavyAlone
	}
	if all.active = append(all.active, a); a.faded(a.recent, now, recentHalfLife) > limit {
		return Heavy
	}
	return Person
}

// Charge counts bytes that are about to be fetched for the reader of a context, if it has one.
func Charge(ctx context.Context, bytes int64) {
	a, ok := ctx.Value(accountKey{}).(*account)
	if !ok {
		return
	}
	now := a.now()
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	a.recent = a.faded(a.recent, now, recentHalfLife) + float64(bytes)
	a.daily = a.faded(a.daily, now, dailyHalfLife) + float64(bytes)
	a.at = now
}

// Daily returns about how many bytes were charged to the reader of a context in the last day or two.
func Daily(ctx context.Context) int64 {
	a, ok := ctx.Value(accountKey{}).(*account)
	if !ok {
		return 0
	}
	now := a.now()
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	return int64(a.faded(a.daily, now, dailyHalfLife))
}
