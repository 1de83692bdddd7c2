package auth

import (
	"osteon/dicomsvc/access"
	"osteon/node/role"
	"osteon/raft/catalog"
)

// A Launch is a SMART token, which opens one patient.
type Launch struct {
	// Opens reports whether the token allows a read ('r') or a search ('s') of a FHIR resource type.
	Opens func(resource string, interaction byte) bool
	// Patients returns the identities of the token's patient.
	Patients func() ([]catalog.PatientKey, error)
	// Grants are those of the bearer's groups.
	Grants []role.Grant
	// NeedsRole is set if the token's scopes give no right of their own.
	NeedsRole bool
}

// UseLaunches tells the registry which callers have a SMART token. launchOf returns nil for all
// others. Call it before the node serves. Without it, such a token may do nothing.
func (r *Registry) UseLaunches(launchOf func(catalog.Principal) *Launch) { r.launches = launchOf }

func (r *Registry) launchOf(p catalog.Principal) *Launch {
	if r.launches == nil || p.Kind != catalog.PrincipalPerson || p.Session == "" {
		return nil
	}
	return r.launches(p)
}

// InScope reports whether the SMART scopes of p, if it has any, allow an interaction with a FHIR
// resource type.
func (r *Registry) InScope(p catalog.Principal, resource string, interaction byte) bool {
	l := r.launchOf(p)
	return l == nil || l.Opens(resource, interaction)
}

// allows reports whether the token may act. It only reads, and only over FHIR and DICOMweb. The
// FHIR front end checks the scope of each resource type itself.
func (l *Launch) allows(p catalog.Principal, act access.Action) bool {
	switch {
	case act != access.Query && act != access.Retrieve, l.NeedsRole && !role.Allow(l.Grants, act):
		return false
	case p.Door != access.DoorDICOMweb:
		return p.Door == access.DoorFHIR
	case act == access.Query:
		return l.Opens("ImagingStudy", 's')
	}
	return l.Opens("ImagingStudy", 'r')
}

// limitsOf returns the studies of the token's patient. The limits of the bearer's roles hold too.
func (r *Registry) limitsOf(l *Launch, act access.Action) []access.Limit {
	patients, err := l.Patients()
	if err != nil {
		r.log.Warn("the patient of a SMART token cannot be read, so the token opens nothing", "err", err)
	}
	if err != nil || len(patients) == 0 {
		return nil
	}
	limits, limited := role.Limits(l.Grants, act)
	if !limited || !l.NeedsRole && !role.Allow(l.Grants, act) {
		limits = []access.Limit{{}}
	}
	for i := range limits {
		limits[i].Patients = patients
	}
	return limits
}
