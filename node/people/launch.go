package people

import (
	"slices"

	"osteon/node/role"
	"osteon/raft/catalog"
)

// A Launch confines a provider's access token to one patient, as SMART App Launch defines.
type Launch struct {
	// Patient is the token's patient claim.
	Patient string
	// Scoped is set if the token has scopes that begin with patient/. The provider has then decided
	// that the bearer may see this patient, so the bearer needs no role.
	Scoped bool
	// Read and Search list the FHIR resource types that those scopes open; "*" is every type.
	Read, Search []string
}

// Opens reports whether the scopes allow a read ('r') or a search ('s') of a resource type. A token
// without patient scopes leaves that to the bearer's roles.
func (l *Launch) Opens(resource string, interaction byte) bool {
	types := l.Read
	if interaction == 's' {
		types = l.Search
	}
	return !l.Scoped || slices.Contains(types, resource) || slices.Contains(types, "*")
}

// LaunchOf returns the launch of a person whom Authenticate has named on this node, and the grants
// of that person's groups. The launch is nil for any other caller, and once the token has ended.
func (s *Service) LaunchOf(p catalog.Principal) (*Launch, []role.Grant) {
	e, known := s.entryOf(p)
	if !known || e.launch == nil {
		return nil, nil
	}
	grants, ok := s.grantsOf(e)
	if !ok {
		return nil, nil
	}
	return e.launch, grants
}
