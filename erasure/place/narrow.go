package place

import (
	"fmt"
	"sync"
	"time"
)

const (
	// SmallPackBytes bounds the packs that take fewer shards for the same disk space.
	SmallPackBytes = 32 << 20
	// tinyPackBytes bounds the packs that may also take more space. Much of theirs is padding to the
	// blocks of the file system.
	tinyPackBytes = 256 << 10

	// shardsMin is the least number of shards of a narrowed pack.
	shardsMin = 3
	// gainMin is by which factor the number of shards must fall.
	gainMin = 3
	// riskMax is by which factor a loss may become more likely under UsualHazards.
	riskMax = 3
)

// UsualHazards returns the default assumptions of the durability model. They are on the careful
// side: 1 to 4 % of disks fail in a year, and it takes three days to replace a node.
func UsualHazards() Hazards {
	return Hazards{NodeLoss: 0.04, NodeRepair: 72 * time.Hour, SiteLoss: 0.001, SiteRebuild: 14 * 24 * time.Hour}
}

// Narrow returns the plan for a pack whose instances had so many bytes on arrival. wide is the
// plan of Choose. It stays in force for large packs, and while the ring lacks nodes.
//
// Each shard costs a file, a stream and several syncs, however small it is. A small pack therefore
// takes a narrower geometry, if that survives the same class of losses and the durability model
// allows it.
func Narrow(wide Plan, bytes int64) Plan {
	if bytes > SmallPackBytes || wide.Fallback {
		return wide
	}
	best := wide
	for n := shardsMin; n*gainMin <= wide.Geometry.N(); n++ {
		for k := 1; k <= n; k++ {
			plan := wide
			// Choose deals shards to the sites in rounds, so the first n are spread evenly too.
			plan.Geometry, plan.Placement = Geometry{K: k, M: n - k}, wide.Placement[:n:n]
			if bytes > tinyPackBytes && takesLess(wide, plan) || best.Geometry != wide.Geometry && !takesLess(plan, best) {
				continue
			}
			plan.Survives = Survives(plan.Geometry, plan.Placement, nil)
			if plan.Survives.Meets(wide.Survives) && isDurable(plan, wide) {
				plan.Why = fmt.Sprintf("%s for a small pack: survives %s", plan.Geometry.Phrase(), plan.Survives.Phrase())
				best = plan
			}
		}
	}
	return best
}

// takesLess reports whether a needs less disk space than b.
func takesLess(a, b Plan) bool {
	return a.Geometry.N()*b.Geometry.K < b.Geometry.N()*a.Geometry.K
}

func isDurable(narrow, wide Plan) bool {
	years := yearsToLoss(wide)
	return years > 0 && yearsToLoss(narrow)*riskMax >= years
}

// solved caches yearsToLoss by spread, of which a ring has only a few.
var solved sync.Map

// yearsToLoss returns the mean time until a pack is lost, or 0 if the model cannot be solved.
func yearsToLoss(p Plan) float64 {
	spread := SpreadOf(p.Geometry, p.Placement, nil)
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
