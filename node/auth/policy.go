package auth

import (
	"strings"

	"osteon/dicomsvc"
	"osteon/raft/catalog"
)

// Allow is the policy of the archive. A registered AE may use the services in its record, and an
// unknown AE may use all if the node is promiscuous. An HTTP token may do what its roles allow. The
// admin socket and the ring itself may do everything.
func (r *Registry) Allow(p dicomsvc.Principal, act dicomsvc.Action) bool {
	switch p.Kind {
	case dicomsvc.PrincipalAE:
		if p.User != "" && !isElsewhere(p.User) && !r.mayAs(p.User, act) {
			return false
		}
		ae := r.ae(p.Name)
		if ae == nil {
			return r.promiscuous
		}
		return ae.Services&serviceFor[act] != 0
	case dicomsvc.PrincipalToken:
		return strings.HasPrefix(p.Name, ConfigTokenPrefix) || r.mayAs(p.Name, act)
	}
	return true
}

// mayAs reports whether the roles of a token allow an action; of DIMSE's own services all do. Worklists name patients of whom there is no study
// yet, so whoever sees some studies only gets none.
func (r *Registry) mayAs(token string, act dicomsvc.Action) bool {
	t, known := r.current().bearers[token]
	role, limited := roleFor[act]
	if len(t.Keys) > 0 && (act == dicomsvc.ActionWorklist || act == dicomsvc.ActionSchedule || act == dicomsvc.ActionPerform) {
		return false
	}
	return known && isGood(t, r.now()) && (t.Roles&(role|catalog.RoleAdmin) != 0 || !limited && serviceFor[act] != 0)
}

// SeesRejected reports whether the caller is an AE that still sees instances rejected for quality.
func (r *Registry) SeesRejected(p dicomsvc.Principal) bool {
	if p.Kind != dicomsvc.PrincipalAE {
		return false
	}
	ae := r.ae(p.Name)
	return ae != nil && ae.Services&catalog.ServiceQuality != 0
}

// serviceFor and roleFor say which service of an AE, and which role of a token besides admin, an action takes.
var (
	serviceFor = map[dicomsvc.Action]catalog.Services{
		dicomsvc.ActionStore: catalog.ServiceStore, dicomsvc.ActionQuery: catalog.ServiceQuery,
		dicomsvc.ActionRetrieve: catalog.ServiceRetrieve, dicomsvc.ActionCommit: catalog.ServiceCommitment,
		dicomsvc.ActionWorklist: catalog.ServiceWorklist, dicomsvc.ActionMPPS: catalog.ServiceMPPS,
		dicomsvc.ActionSchedule: catalog.ServiceWorklist, dicomsvc.ActionPerform: catalog.ServiceWorklist,
	}
	roleFor = map[dicomsvc.Action]catalog.Roles{
		dicomsvc.ActionStore: catalog.RoleStore, dicomsvc.ActionQuery: catalog.RoleRead, dicomsvc.ActionRetrieve: catalog.RoleRead,
		dicomsvc.ActionWorklist: catalog.RoleRead, dicomsvc.ActionSchedule: catalog.RoleStore, dicomsvc.ActionPerform: catalog.RoleStore,
	}
)
