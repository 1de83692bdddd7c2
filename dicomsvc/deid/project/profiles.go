package project

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// Basic is the name of the built-in profile, which has no options and cannot be changed.
const Basic = "basic"

// A document is a profile as the catalog stores it.
type document struct {
	Version int          `json:"version"`
	Profile deid.Profile `json:"profile"`
}

func decodeProfile(stored []byte) (deid.Profile, error) {
	var d document
	if err := json.Unmarshal(stored, &d); err != nil {
		return deid.Profile{}, fmt.Errorf("read a de-identification profile: %w", err)
	}
	if d.Version != version {
		return deid.Profile{}, fmt.Errorf("a de-identification profile has version %d; upgrade this node", d.Version)
	}
	return d.Profile, nil
}

// Invalid marks err as a fault in what the caller typed: it keeps its text and is status.ErrMalformed.
func Invalid(err error) error { return invalid{err} }

type invalid struct{ error }

func (invalid) Is(target error) bool { return target == status.ErrMalformed }

var namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]*$`)

// Name returns a typed profile name as it is stored. Names ignore case.
func Name(typed string) string { return strings.ToLower(parse.Trim(typed)) }

func notFound(name string) error {
	return fmt.Errorf("%w: no de-identification profile is named %.50q; osteon deidentify profile list shows their names", status.ErrNotFound, name)
}

func basic() deid.Profile {
	p := deid.Basic()
	p.Name = Basic
	return p
}

// Profile returns a profile from this node's catalog. It checks no principal, because a profile
// holds no patient data and no secret. Errors: status.ErrNotFound.
func (s *Service) Profile(name string) (deid.Profile, error) {
	if name = Name(name); name == Basic {
		return basic(), nil
	}
	stored, err := setting.DeidProfile.Key(name).Get(s.cfg.Catalog)
	if errors.Is(err, catalog.ErrNotFound) {
		return deid.Profile{}, notFound(name)
	} else if err != nil {
		return deid.Profile{}, err
	}
	return decodeProfile(stored)
}

// Current is Profile after an attempt to catch up with the ring.
func (s *Service) Current(ctx context.Context, name string) (deid.Profile, error) {
	s.cfg.Ring.TryCatchUp(ctx, catchUpTimeout)
	return s.Profile(name)
}

// Profiles returns the basic profile, and then the others by name.
func (s *Service) Profiles(ctx context.Context) ([]deid.Profile, error) {
	s.cfg.Ring.TryCatchUp(ctx, catchUpTimeout)
	list := []deid.Profile{basic()}
	for entry, err := range setting.DeidProfile.Each(ctx, s.cfg.Catalog) {
		if err != nil {
			return nil, err
		}
		p, err := decodeProfile(entry.Stored)
		if err != nil {
			return nil, err
		}
		list = append(list, p)
	}
	return list, nil
}

// Add stores a new profile and its key. Errors: status.ErrMalformed, status.ErrConflict.
func (s *Service) Add(ctx context.Context, by catalog.Principal, p deid.Profile) (deid.Profile, error) {
	p.Name, p.Exceptions = Name(p.Name), respell(p.Exceptions)
	return p, s.change(ctx, by, "add de-identification profile", p.Name, func(was []byte) ([]byte, error) {
		if was != nil {
			return nil, fmt.Errorf("%w: the profile %s exists; change it with osteon deidentify profile set", status.ErrConflict, p.Name)
		}
		all, err := setting.DeidProfile.All(ctx, s.cfg.Catalog)
		if err != nil {
			return nil, err
		}
		if len(all) >= profilesMax {
			return nil, invalid{fmt.Errorf("the ring has %d profiles, which is the limit; remove one first", profilesMax)}
		}
		stored, err := s.encodeForRing(p)
		if err == nil {
			_, err = s.key(ctx, p.Name) // so that the next backup has it
		}
		return stored, err
	})
}

// Replace replaces a profile and returns it as stored. The key stays, so UIDs and pseudonyms do too.
// Errors: status.ErrNotFound, status.ErrMalformed.
func (s *Service) Replace(ctx context.Context, by catalog.Principal, name string, p deid.Profile) (deid.Profile, error) {
	p.Name, p.Exceptions = Name(name), respell(p.Exceptions)
	return p, s.change(ctx, by, "change de-identification profile", p.Name, func(was []byte) ([]byte, error) {
		if was == nil {
			return nil, notFound(p.Name)
		}
		return s.encodeForRing(p)
	})
}

// Remove removes a profile. Its key stays, so that late results still find their patient.
// Errors: status.ErrNotFound, and status.ErrConflict while something uses the profile.
func (s *Service) Remove(ctx context.Context, by catalog.Principal, name string) error {
	name = Name(name)
	return s.change(ctx, by, "remove de-identification profile", name, func(was []byte) ([]byte, error) {
		if was == nil {
			return nil, notFound(name)
		}
		for _, find := range s.users {
			if user, err := find(ctx, name); err != nil {
				return nil, err
			} else if user != "" {
				return nil, fmt.Errorf("%w: %s uses the profile %s; change or remove that first", status.ErrConflict, user, name)
			}
		}
		return nil, nil
	})
}

// AddUser protects profiles that are in use from removal. find names something that uses a
// profile, such as "the route ai", or returns "". Call AddUser before the node serves requests.
func (s *Service) AddUser(find func(ctx context.Context, profile string) (string, error)) {
	s.users = append(s.users, find)
}

// respell returns the exceptions with their attributes in a form that every release reads.
func respell(typed []deid.Exception) []deid.Exception {
	list := slices.Clone(typed)
	for i, e := range list {
		_, exact := dicom.ParseTag(e.Attribute)
		tag, known := e.Tag()
		if exact || !known {
			continue
		}
		list[i].Attribute = tag.Hex()
		if named, ok := dicom.LookupKeyword(tag.Keyword()); ok && named == tag {
			list[i].Attribute = tag.Keyword()
		}
	}
	return list
}

// encodeForRing refuses a profile that a node of an older release could not use.
func (s *Service) encodeForRing(p deid.Profile) ([]byte, error) {
	if slices.ContainsFunc(p.Exceptions, deid.Exception.NeedsUTF8) && !s.cfg.Catalog.Reached(editionUTF8) {
		return nil, fmt.Errorf("%w: a replacement beyond ASCII: %w", status.ErrConflict, catalog.ErrEdition)
	}
	if len(p.Trusted) > 0 && !s.cfg.Catalog.Reached(editionTrusted) {
		return nil, fmt.Errorf("%w: a trusted device: %w", status.ErrConflict, catalog.ErrEdition)
	}
	return encodeProfile(p)
}

func encodeProfile(p deid.Profile) ([]byte, error) {
	if err := p.Validate(); err != nil {
		return nil, invalid{err}
	}
	stored, err := json.Marshal(document{version, p})
	if len(stored) > documentBytesMax {
		return nil, invalid{fmt.Errorf("the profile is larger than %d KiB; remove some exceptions or masks", documentBytesMax>>10)}
	}
	return stored, err
}

func (s *Service) change(ctx context.Context, by catalog.Principal, operation, name string, next func(was []byte) ([]byte, error)) (err error) {
	call, err := s.cfg.Guard.BeginForAll(by, access.Admin)
	call.Operation = operation
	defer func() { call.End(ctx, err) }()
	switch {
	case err != nil:
		return err
	case len(name) > nameBytesMax || !namePattern.MatchString(name):
		return invalid{fmt.Errorf("%.50q is not a profile name; use up to %d letters, digits, dots, hyphens and underscores, as in lung-trial", name, nameBytesMax)}
	case name == Basic:
		return fmt.Errorf("%w: the profile basic is built in; add a profile with another name", status.ErrConflict)
	}
	call.Object = name
	if err := s.prepare(ctx); err != nil {
		return err
	}
	return s.cfg.Catalog.UpdateSetting(ctx, call.Who, setting.DeidProfile.Key(name).Name(), next)
}
