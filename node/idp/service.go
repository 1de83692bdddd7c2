package idp

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/status"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/people"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	providersMax = 16
	// storedBytesMax is the catalog's limit for one setting.
	storedBytesMax = 256 << 10
	// edition is the first one in which every node knows identity providers.
	edition = 5
)

// A Service changes and tests the ring's providers, and signs people in at OpenID providers. It
// does not check permissions: the caller of Add, Remove, List, Show and Test must be an admin.
type Service struct {
	registry *Registry
	member   *member.Member
	people   *people.Service
}

// NewService returns a Service. sessions must have been made with registry as its providers.
func NewService(registry *Registry, m *member.Member, sessions *people.Service) *Service {
	return &Service{registry, m, sessions}
}

// A Registration asks for a new provider.
type Registration struct {
	Spec
	// Secret is the client secret, or the password of the account that searches a directory.
	Secret string `json:"secret,omitempty"`
	// Replace allows a provider of the same name to be overwritten.
	Replace bool `json:"replace,omitempty"`
}

// Add stores a provider, without contacting it. Replacing a provider ends its sessions if the new
// one can have other users. Otherwise the sessions go on under the new mappings.
func (s *Service) Add(ctx context.Context, by catalog.Principal, req Registration) (Spec, error) {
	if err := s.member.CatchUp(ctx); err != nil {
		return Spec{}, err
	}
	spec, err := req.clean(req.Secret, s.member.Topology().Placed())
	if err != nil {
		return Spec{}, err
	}
	hasScopes := spec.OIDC != nil && len(spec.OIDC.Scopes) > 0 // an older node would drop them
	if cat := s.member.Catalog(); !cat.Reached(edition) || hasScopes && !cat.Reached(catalog.EditionIdentity) {
		return Spec{}, fmt.Errorf("%w: %w", status.ErrConflict, catalog.ErrEdition)
	}
	if old, err := s.registry.find(spec.Name); err == nil && req.Replace && !spec.sameUsers(old.Spec) {
		if err := s.people.EndProvider(ctx, by, spec.Name); err != nil {
			return Spec{}, err
		}
	}
	err = s.update(ctx, by, spec.Name, func(records []record, at int) ([]record, error) {
		switch {
		case at < 0 && len(records) >= providersMax:
			return nil, fmt.Errorf("%w: the ring has %d identity providers, which is the limit; remove one first", config.ErrUsage, providersMax)
		case at < 0:
			return append(records, record{spec, req.Secret}), nil
		case !req.Replace:
			return nil, fmt.Errorf("%w: the identity provider %s exists; add --replace to overwrite it", status.ErrConflict, spec.Name)
		}
		records[at] = record{spec, req.Secret}
		return records, nil
	})
	if err != nil {
		return Spec{}, err
	}
	s.people.Spread(ctx)
	return spec, nil
}

// Remove deletes a provider and ends its sessions.
func (s *Service) Remove(ctx context.Context, by catalog.Principal, name string) error {
	if err := s.member.CatchUp(ctx); err != nil {
		return err
	}
	p, err := s.registry.find(name)
	if err != nil {
		return err
	}
	if err := s.people.EndProvider(ctx, by, p.Name); err != nil {
		return err
	}
	err = s.update(ctx, by, p.Name, func(records []record, at int) ([]record, error) {
		if at < 0 {
			return nil, catalog.ErrUnchanged
		}
		return slices.Delete(records, at, at+1), nil
	})
	if err == nil {
		s.people.Spread(ctx)
	}
	return err
}

// update changes the stored list. change gets the index of the named provider, or -1.
func (s *Service) update(ctx context.Context, by catalog.Principal, name string, change func([]record, int) ([]record, error)) error {
	return s.member.Catalog().UpdateSetting(ctx, by, setting.IdentityProviders.Name(), func(was []byte) ([]byte, error) {
		records, err := decode(was)
		if err != nil {
			return nil, err
		}
		if records, err = change(records, slices.IndexFunc(records, func(r record) bool { return r.Name == name })); err != nil {
			return nil, err
		}
		slices.SortFunc(records, func(a, b record) int { return strings.Compare(a.Name, b.Name) })
		stored, err := encode(records)
		if len(stored) > storedBytesMax {
			return nil, fmt.Errorf("%w: all identity providers together may take %d bytes; map fewer groups", config.ErrUsage, storedBytesMax)
		}
		return stored, err
	})
}

// List returns the providers in the order of their names, without their secrets.
func (s *Service) List() ([]Spec, error) {
	state := s.registry.current()
	list := make([]Spec, len(state.providers))
	for i, p := range state.providers {
		list[i] = p.Spec
	}
	return list, state.err
}

// Show returns one provider, without its secret.
func (s *Service) Show(name string) (Spec, error) {
	p, err := s.registry.find(name)
	if err != nil {
		return Spec{}, err
	}
	return p.Spec, nil
}

// Test contacts a provider from this node. See [Registry.Test].
func (s *Service) Test(ctx context.Context, name, user string) (Report, error) {
	return s.registry.Test(ctx, name, user)
}
