package dicomsvc

import (
	"osteon/dicomsvc/access"
	"osteon/raft/catalog"
)

// keepAdminAction serves a policy that knows no roles, which it recognises by the lack of Limits.
// Such a policy is asked about Admin for corrections, fetches and counts of studies. One that
// denies only Admin would otherwise allow them.
func keepAdminAction(policy access.Policy) access.Policy {
	allow := policy.Allow
	if allow == nil || policy.Limits != nil {
		return policy
	}
	policy.Allow = func(p catalog.Principal, act access.Action) bool {
		if act == access.Curate || act == access.Observe {
			act = access.Admin
		}
		return allow(p, act)
	}
	return policy
}
