// Package smallpack gives small packs fewer shards in large rings.
//
// Each shard costs a file, a stream and several syncs, however small it is. A small pack therefore
// takes a narrower geometry, if that survives the same class of losses and the durability model
// allows it.
package smallpack

import (
	"fmt"
	"sync"
	"time"

	"osteon/erasure/place"
)

const (
	// Edition is the first edition with narrow packs. An older node would reseal some of them.
	Edition = 6

	// SmallBytes bounds the packs that take fewer shards for the same disk space.
	SmallBytes = 32 << 20
	// TinyBytes bounds the packs that may also take more space. Much of theirs is padding to the
	// blocks of the file system.
	TinyBytes = 256 << 10

	// shardsMin is the least number of shards of a narrowed pack.
	shardsMin = 3
	// gainMin is by which factor the number of shards must fall.
	gainMin = 3
	// riskMax is by which factor a loss may become more likely under UsualHazards.
	riskMax = 3
)

// UsualHazards returns the default assumptions of the durability model. They are on the careful
// side: 1 to 4 % of disks fail in a year, and it takes three days to replace a node.
func UsualHazards() place.Hazards {
	return place.Hazards{NodeLoss: 0.04, NodeRepair: 72 * time.Hour, SiteLoss: 0.001, SiteRebuild: 14 * 24 * time.Hour}
}

// Narrow returns the plan for a pack whose instances had so many bytes on arrival. wide is the
// plan of place.Choose. It stays in force for large packs, and while the ring lacks nodes.
func Narrow(wide place.Plan, bytes int64) place.Plan {
	if bytes > SmallBytes || wide.Fallback {
		return wide
	}
	best := wide
	for n := shardsMin; n*gainMin <= wide.Geometry.N(); n++ {
		for k := 1; k <= n; k++ {
			plan := wide
			// Choose deals shards to the sites in rounds, so the first n are spread evenly too.
			plan.Geometry, plan.Placement = place.Geometry{K: k, M: n - k}, wide.Placement[:n:n]
			if bytes > TinyBytes && takesLess(wide, plan) || best.Geometry != wide.Geometry && !takesLess(plan, best) {
				continue
			}
			plan.Survives = place.Survives(plan.Geometry, plan.Placement, nil)
			if plan.Survives.Meets(wide.Survives) && isDurable(plan, wide) {
				plan.Why = fmt.Sprintf("%s for a small pack: survives %s", plan.Geometry.Phrase(), plan.Survives.Phrase())
				best = plan
			}
		}
	}
	return best
}

// takesLess reports whether a needs less disk space than b.
func takesLess(a, b place.Plan) bool {
	return a.Geometry.N()*b.Geometry.K < b.Geometry.N()*a.Geometry.K
}

func isDurable(narrow, wide place.Plan) bool {
	years := yearsToLoss(wide)
	return years > 0 && yearsToLoss(narrow)*riskMax >= years
}

// solved caches yearsToLoss by spread, of which a ring has only a few.
var solved sync.Map

// yearsToLoss returns the mean time until a pack is lost, or 0 if the model cannot be solved.
func yearsToLoss(p place.Plan) float64 {
	spread := place.SpreadOf(p.Geometry, p.Placement, nil)
	key := fmt.Sprint(spread)
	if years, known := solved.Load(key); known {
		return years.(float64)
	}
	var years float64
	if d, err := UsualHazards().Durability(spread); err == nil {
		years = d.Years
	}
	solved.Store(key, years)
	return years
}
