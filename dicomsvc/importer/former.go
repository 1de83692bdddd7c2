package importer

import (
	"cmp"
	"context"
	"slices"

	"osteon/raft/catalog"
)

// This file chooses between a merged ID and its survivor. A merge can be wrong, and its undoing takes along
// only the files that name the merged ID.

// A Former is a patient who was merged into another.
type Former struct {
	// Identity has the merged ID. Its traits are zero if no accepted study describes it.
	Identity
	// IsUnlike is set if its studies describe another person than the survivor.
	IsUnlike bool
}

// FormerOf describes a merged ID. It is zero unless the ID was merged into survivor.
func FormerOf(ctx context.Context, c *catalog.Catalog, id, survivor catalog.PatientKey) (f Former, _ error) {
	if now, err := c.Survivor(ctx, id); id.ID == "" || id == survivor || now != survivor || err != nil {
		return f, err
	}
	claims, err := c.Claims(ctx, survivor)
	slices.SortFunc(claims, func(a, b catalog.Claim) int { return a.First.Compare(b.First) })
	f.PatientKey = id
	for _, claim := range claims { // one that fits the survivor may have been mistyped
		if claim.Named != id {
			continue
		}
		isUnlike := catalog.RuleOf(c).Conflict(claim.Own, claim.Filed)
		if f.IsUnlike = f.IsUnlike || isUnlike; claim.Doubt.Kind != 0 {
			continue
		}
		if f.Traits = claim.Filed; isUnlike {
			f.Traits = claim.Own
			break
		}
	}
	return f, err
}

// filing returns the target that is written into a file with some traits. A document has none.
func (t *Target) filing(rule catalog.Rule, own catalog.Traits) *Target {
	isSurvivors := rule.Same(own, t.traits())
	switch {
	case t.former.ID == "", isSurvivors && t.former.IsUnlike:
		return t
	case isSurvivors:
		return Identity{t.former.PatientKey, t.traits()}.target()
	}
	return Identity{t.former.PatientKey, cmp.Or(t.former.Traits, own, t.traits())}.target()
}
