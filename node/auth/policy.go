package auth

import (
	"strings"

	"osteon/dicomsvc/access"
	"osteon/raft/catalog"
)

// Allow is the policy of the archive. A registered AE may use the services in its record, and an
// unknown AE may use all if the node is promiscuous. An HTTP token may do what its roles allow. The
// admin socket and the ring itself may do everything.
func (r *Registry) Allow(p catalog.Principal, act access.Action) bool {
	switch p.Kind {
	case catalog.PrincipalAE:
		if p.User != "" && !isElsewhere(p.User) && !r.mayAs(p.User, act) {
			return false
		}
		ae := r.ae(p.Name)
		if ae == nil {
			return r.promiscuous
		}
		return ae.Services&serviceFor[act] != 0
	case catalog.PrincipalToken:
		return strings.HasPrefix(p.Name, ConfigTokenPrefix) || r.mayAs(p.Name, act)
	}
	return true
}

// mayAs reports whether the roles of a token allow an action; of DIMSE's own services all do. Worklists name patients of whom there is no study
// yet, so whoever sees some studies only gets none.
func (r *Registry) mayAs(token string, act access.Action) bool {
	t, known := r.current().bearers[token]
	role, limited := roleFor[act]
	if len(t.Keys) > 0 && (act == access.Worklist || act == access.Schedule || act == access.Perform) {
		return false
	}
	return known && isGood(t, r.now()) && (t.Roles&(role|catalog.RoleAdmin) != 0 || !limited && serviceFor[act] != 0)
}

// SeesRejected reports whether the caller is an AE that still sees instances rejected for quality.
func (r *Registry) SeesRejected(p catalog.Principal) bool {
	if p.Kind != catalog.PrincipalAE {
		return false
	}
	ae := r.ae(p.Name)
	return ae != nil && ae.Services&catalog.ServiceQuality != 0
}

// serviceFor and roleFor say which service of an AE, and which role of a token besides admin, an action takes.
var (
	serviceFor = map[access.Action]catalog.Services{
		access.Store: catalog.ServiceStore, access.Query: catalog.ServiceQuery,
		access.Retrieve: catalog.ServiceRetrieve, access.Commit: catalog.ServiceCommitment,
		access.Worklist: catalog.ServiceWorklist, access.MPPS: catalog.ServiceMPPS,
		access.Schedule: catalog.ServiceWorklist, access.Perform: catalog.ServiceWorklist,
	}
	roleFor = map[access.Action]catalog.Roles{
		access.Store: catalog.RoleStore, access.Query: catalog.RoleRead, access.Retrieve: catalog.RoleRead,
		access.Worklist: catalog.RoleRead, access.Schedule: catalog.RoleStore, access.Perform: catalog.RoleStore,
	}
)
