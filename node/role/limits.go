package role

import (
	"slices"

	"osteon/dicomsvc/access"
	"osteon/node/config"
)

// Allow reports whether any of the grants includes an action.
func Allow(grants []Grant, act access.Action) bool {
	return slices.ContainsFunc(grants, func(g Grant) bool { return g.Allows(act) })
}

// Has reports whether one of the grants is of a role.
func Has(grants []Grant, r Role) bool {
	return slices.ContainsFunc(grants, func(g Grant) bool { return g.Role == r })
}

// Limits returns the studies for which the grants allow an action, as access.Policy.Limits does.
func Limits(grants []Grant, act access.Action) (limits []access.Limit, limited bool) {
	for _, g := range grants {
		if !g.Allows(act) {
			continue
		}
		if g.Role == Store { // the view of a token applies to what it finds, not to what it stores
			g.View = nil
		}
		if !g.Limited() {
			return nil, false
		}
		if keys, err := config.ParseViewKeys(g.View); err == nil { // a view that cannot be read covers nothing
			limits = append(limits, access.Limit{Sites: g.Sites, Issuers: g.Issuers, Keys: keys})
		}
	}
	return limits, true
}
