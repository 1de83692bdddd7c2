package idp

import (
	"context"

	"osteon/raft/catalog"
)

// SetGroups replaces the mappings of a provider. The rest of its record stays, the secret included.
// Open sessions go on under the new mappings.
func (s *Service) SetGroups(ctx context.Context, by catalog.Principal, name string, groups []Mapping) (spec Spec, err error) {
	if err := s.member.CatchUp(ctx); err != nil {
		return Spec{}, err
	}
	p, err := s.registry.find(name)
	if err != nil {
		return Spec{}, err
	}
	err = s.update(ctx, by, p.Name, func(records []record, at int) (_ []record, err error) {
		if at < 0 {
			return nil, noSuchProvider(name)
		}
		spec = records[at].Spec
		spec.Groups = groups
		if spec, err = spec.clean(records[at].Secret, s.member.Topology().Placed()); err != nil {
			return nil, err
		}
		records[at].Spec = spec
		return records, nil
	})
	if err != nil {
		return Spec{}, err
	}
	s.people.Spread(ctx)
	return spec, nil
}
