package safety

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/curate"
	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// PolicyConfig is the input of NewPolicy.
type PolicyConfig struct {
	Member *member.Member
	// Survive and Floor are this node's settings survive and commit.floor. Each may be empty.
	Survive, Floor place.Survive
	// Registered reports whether an AE has the title.
	Registered func(title string) bool
	// Count counts the studies that rule applies to, given the other rules.
	Count func(ctx context.Context, by catalog.Principal, rule setting.SurviveRule, others []setting.SurviveRule) (curate.SurviveCount, error)
}

// A Policy says which losses studies must survive, and for how long the ring keeps them. It reads
// the catalog on every call.
type Policy struct {
	view
	configured, floor place.Survive
	registered        func(title string) bool
	count             func(context.Context, catalog.Principal, setting.SurviveRule, []setting.SurviveRule) (curate.SurviveCount, error)
}

// NewPolicy returns the policy of a member's ring.
func NewPolicy(cfg PolicyConfig) *Policy {
	return &Policy{view: viewOf(cfg.Member), configured: cfg.Survive, floor: cfg.Floor, registered: cfg.Registered, count: cfg.Count}
}

// Survive returns the level that new packs are planned for: this node's setting, else the ring's.
// Empty means automatic.
func (pol *Policy) Survive() place.Survive {
	if pol.configured != "" {
		return pol.configured
	}
	value, err := setting.Survive.Get(pol.cat)
	if err != nil {
		return ""
	}
	return value
}

// Wanted is Survive with "automatic" resolved for the given nodes.
func (pol *Policy) Wanted(nodes []place.Node) place.Survive {
	if s := pol.Survive(); s != "" {
		return s
	}
	return place.Best(nodes)
}

// Floor returns the level that a pack must survive before Storage Commitment reports its instances.
// The default is a site if the ring has several, else a node if it has several, else nothing.
// CurrentFloor also considers a temporary lowering.
func (pol *Policy) Floor(nodes []place.Node) place.Survive {
	if pol.floor != "" {
		return pol.floor
	}
	return commitFloor(nodes)
}

// promise is the least that new data must survive during a cordon: what was set, else what Storage Commitment wants.
func (pol *Policy) promise() place.Survive {
	if s := pol.Survive(); s != place.SurviveAuto {
		return s
	}
	return pol.Floor(pol.topo.Placed())
}

// ReadRetention returns the retention rules, sorted by name.
func (pol *Policy) ReadRetention(ctx context.Context) ([]curate.RetentionRule, error) {
	settings, err := setting.Retention.All(ctx, pol.cat)
	if err != nil {
		return nil, err
	}
	rules := []curate.RetentionRule{}
	for _, s := range settings {
		rule, err := s.Value()
		if err != nil {
			return nil, err
		}
		rules = append(rules, rule)
	}
	slices.SortFunc(rules, func(a, b curate.RetentionRule) int { return cmp.Compare(a.Name, b.Name) })
	return rules, nil
}

// Retention is ReadRetention for the archive. It logs an error and returns no rules, so that
// nothing expires.
func (pol *Policy) Retention() []curate.RetentionRule {
	rules, err := pol.ReadRetention(context.Background())
	if err != nil {
		pol.env.Log.Error("retention rules are unreadable, so no study expires", "err", err)
		return nil
	}
	return rules
}
