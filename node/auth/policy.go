package auth

import (
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/node/role"
	"osteon/raft/catalog"
)

// People is what the policy needs to know about the people who sign in.
type People interface {
	// Rights returns the grants of a signed-in person. ok is false once the sign-in has ended.
	Rights(p catalog.Principal) (grants []role.Grant, ok bool)
	// Required reports whether the ring has users or identity providers.
	Required() bool
}

// Mandates are People who also know the rights of an absent user.
type Mandates interface {
	Mandate(p catalog.Principal) string
	Delegated(p catalog.Principal) (grants []role.Grant, byRoles bool)
}

func (r *Registry) mandate(p catalog.Principal) string {
	if m, ok := r.people.(Mandates); ok {
		return m.Mandate(p)
	}
	return ""
}

// UsePeople connects the registry with the people who sign in. Call it before the node serves.
// Without it, signed-in people may do nothing.
func (r *Registry) UsePeople(people People) { r.people = people }

// Policy returns the policy of the archive.
func (r *Registry) Policy() access.Policy {
	return access.Policy{
		Allow: r.Allow, Quality: r.SeesRejected, Links: r.followsLinks, Bulk: r.isBulk, Limits: r.Limits, ReadOnly: r.readOnly,
		Emergency: r.EmergencyReason, Mandate: r.mandate, KnowsAnnotate: true,
	}
}

// Allow reports whether p may act. A registered AE may use the services in its record, and an
// unknown AE may store if the node is promiscuous. A token or a signed-in person may do what its
// roles allow. The admin socket and the ring itself may do everything.
func (r *Registry) Allow(p catalog.Principal, act access.Action) bool {
	if limits, isLink := r.linkLimits(p, act); isLink {
		return len(limits) > 0
	}
	if limits, isViewer := r.viewerLimits(p, act); isViewer {
		return len(limits) > 0
	}
	if l := r.launchOf(p); l != nil {
		return l.allows(p, act)
	}
	if grants, byRoles := r.inForce(p); byRoles && !role.Allow(grants, act) && !r.deviceDecides(p, act) {
		return false
	}
	if p.Kind != catalog.PrincipalAE {
		return true
	}
	ae := r.ae(p.Name)
	if ae == nil {
		return r.promiscuous && (r.trial || serviceFor[act]&(catalog.ServiceStore|catalog.ServiceCommitment|catalog.ServiceMPPS) != 0)
	}
	return ae.Services&serviceFor[act] != 0
}

// Limits returns the studies for which the roles of p allow an action; see access.Policy.Limits.
func (r *Registry) Limits(p catalog.Principal, act access.Action) (limits []access.Limit, limited bool) {
	if limits, isLink := r.linkLimits(p, act); isLink {
		return limits, true
	}
	if limits, isViewer := r.viewerLimits(p, act); isViewer {
		return limits, true
	}
	if l := r.launchOf(p); l != nil && !l.AnyPatient {
		return r.limitsOf(l, act), true
	}
	grants, byRoles := r.inForce(p)
	if act == access.Annotate {
		// Emergency access does not count. It lets a clinician read a study, but not add to it.
		grants, byRoles = r.granted(p)
	}
	if !byRoles || r.deviceDecides(p, act) {
		return nil, false
	}
	return role.Limits(grants, act)
}

// readOnly reports whether no role of p but clinician allows an action. Clinicians change nothing.
func (r *Registry) readOnly(p catalog.Principal, act access.Action) bool {
	grants, byRoles := r.granted(p)
	return byRoles && !r.deviceDecides(p, act) &&
		!slices.ContainsFunc(grants, func(g role.Grant) bool { return g.Role != role.Clinician && g.Allows(act) })
}

// inForce is granted, together with what emergency access adds.
func (r *Registry) inForce(p catalog.Principal) (grants []role.Grant, byRoles bool) {
	grants, byRoles = r.granted(p)
	if p.Door != access.DoorSharer && p.Door != access.DoorBatch && r.emergencyOf(p, grants) != "" {
		grants = append(slices.Clip(grants), role.Grant{Role: role.Clinician, Because: "emergency access"})
	}
	return grants, byRoles
}

// granted returns the grants of p. byRoles is false for a caller whom no role restricts.
func (r *Registry) granted(p catalog.Principal) (grants []role.Grant, byRoles bool) {
	switch p.Kind {
	case catalog.PrincipalSystem, catalog.PrincipalNode:
		return nil, false
	case catalog.PrincipalAE:
		if person, signedIn := personAt(p); signedIn {
			return r.granted(person)
		}
		if p.User == "" || isElsewhere(p.User) {
			return nil, false
		}
		return r.tokenGrants(p.User, p.From), true
	case catalog.PrincipalToken:
		if strings.HasPrefix(p.Name, ConfigTokenPrefix) {
			return nil, false
		}
		return r.tokenGrants(p.Name, p.From), true
	case catalog.PrincipalAnonymous:
		return nil, r.people != nil && r.people.Required()
	case catalog.PrincipalPerson:
		if m, ok := r.people.(Mandates); ok && (p.Door == access.DoorSharer || p.Door == access.DoorSender || p.Door == access.DoorBatch) {
			return m.Delegated(p)
		}
		if p.Session == "" { // the admin socket or a Go caller; no network door may produce such a person
			return nil, p.Door != "" && p.Door != access.DoorSocket
		}
		if r.people != nil {
			if grants, ok := r.people.Rights(p); ok {
				return grants, true
			}
		}
	}
	return nil, true
}

// personAt returns the person who has signed in at the AE p. A token may have the same name, so
// only the session tells the two apart.
func personAt(p catalog.Principal) (person catalog.Principal, signedIn bool) {
	person = catalog.Principal{Kind: catalog.PrincipalPerson, Name: p.User, Session: p.Session, Door: p.Door}
	return person, p.Kind == catalog.PrincipalAE && p.User != "" && p.Session != ""
}

// deviceDecides reports whether an action follows the AE's services alone, although a person has
// signed in there. That holds for all but searches and retrievals, until the session ends.
func (r *Registry) deviceDecides(p catalog.Principal, act access.Action) bool {
	person, signedIn := personAt(p)
	if !signedIn || r.people == nil || serviceFor[act]&^(catalog.ServiceQuery|catalog.ServiceRetrieve) == 0 {
		return false
	}
	_, isOpen := r.people.Rights(person)
	return isOpen
}

// SeesRejected reports whether the caller is an AE that still sees instances rejected for quality.
func (r *Registry) SeesRejected(p catalog.Principal) bool {
	if p.Kind != catalog.PrincipalAE {
		return false
	}
	ae := r.ae(p.Name)
	return ae != nil && ae.Services&catalog.ServiceQuality != 0
}

// followsLinks reports whether the AE or the token of p is set to follow patient links.
func (r *Registry) followsLinks(p catalog.Principal) bool {
	if p.Kind == catalog.PrincipalAE {
		if ae := r.ae(p.Name); ae != nil && ae.Services&catalog.ServiceLinks != 0 {
			return true
		}
	}
	grants, _ := r.granted(p)
	return slices.ContainsFunc(grants, func(g role.Grant) bool { return g.FollowLinks })
}

// serviceFor names the service that an AE needs for an action.
var serviceFor = map[access.Action]catalog.Services{
	access.Store: catalog.ServiceStore, access.Query: catalog.ServiceQuery,
	access.Retrieve: catalog.ServiceRetrieve, access.Commit: catalog.ServiceCommitment,
	access.Worklist: catalog.ServiceWorklist, access.MPPS: catalog.ServiceMPPS,
	access.Schedule: catalog.ServiceWorklist, access.Perform: catalog.ServiceWorklist,
}
