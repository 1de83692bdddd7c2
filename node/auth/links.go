package auth

import (
	"osteon/dicomsvc/access"
	"osteon/raft/catalog"
)

// UseLinks tells the registry which callers came by a shared link, and which studies each link
// opens. Call it before the node serves. Without it, such a caller may do nothing.
func (r *Registry) UseLinks(scope func(catalog.Principal) (limits []access.Limit, isLink bool)) {
	r.linkScope = scope
}

// linkLimits returns the studies to which the holder of a link may apply an action. A link only
// finds and reads.
func (r *Registry) linkLimits(p catalog.Principal, act access.Action) (limits []access.Limit, isLink bool) {
	if r.linkScope == nil {
		return nil, false
	}
	if limits, isLink = r.linkScope(p); act != access.Query && act != access.Retrieve {
		return nil, isLink
	}
	return limits, isLink
}
