package fhir

import (
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// An include is a reference to follow from the resources of one type.
type include struct {
	source, name string
	// iterates is set if it also applies to resources that were themselves included.
	iterates bool
}

// includeForm matches TYPE:PARAMETER, with an optional type of the target.
var includeForm = regexp.MustCompile(`^([A-Z][A-Za-z]+):([a-z][A-Za-z-]*|\*)(?::[A-Za-z]+)?$`)

// include reads an _include. One that leads to or from a type that Osteon lacks adds nothing.
// Unlike an ignored filter, it cannot widen the answer.
func (s *search) include(k *kind, param, value string) *problem {
	if value == "*" {
		value = k.name + ":*"
	}
	parts, iterates := includeForm.FindStringSubmatch(value), param != "_include"
	if parts == nil || parts[1] != k.name && !iterates {
		return unsupported("%s=%.60q is not supported; want %s:NAME with a name from %q", param, value, k.name, k.includes)
	}
	source, name := kindNamed(parts[1]), parts[2]
	switch {
	case source == nil, slices.Contains(source.emptyIncludes, name):
	case name == "*":
		for _, name := range source.includes {
			s.includes = append(s.includes, include{source.name, name, iterates})
		}
	case slices.Contains(source.includes, name):
		s.includes = append(s.includes, include{source.name, name, iterates})
	default:
		return unsupported("%s=%.60q is not supported; want a name from %q", param, value, source.includes)
	}
	return nil
}

// ofPatients names the types whose subject is a patient.
var ofPatients = []string{"ImagingStudy", "DiagnosticReport"}

func (s *search) reverseInclude(k *kind, param, value string) *problem {
	switch parts := includeForm.FindStringSubmatch(value); {
	case parts != nil && kindNamed(parts[1]) == nil: // such as Provenance:target
	case k.name == "Patient" && value == "*":
		s.referring = ofPatients
	case k.name == "Patient" && parts != nil && slices.Contains(ofPatients, parts[1]) &&
		slices.Contains([]string{"patient", "subject", "*"}, parts[2]):
		if !slices.Contains(s.referring, parts[1]) {
			s.referring = append(s.referring, parts[1])
		}
	default:
		return unsupported("%s=%.60q is not supported; search for that type by patient or identifier", param, value)
	}
	return nil
}

// withIncluded appends each resource that the search includes once, if the caller may read it.
func (q *request) withIncluded(ctx context.Context, matches []resource, s *search) ([]resource, error) {
	all, have := matches, map[string]bool{}
	for _, name := range s.referring {
		k := kindNamed(name)
		if !q.inScope(name, 's') || !q.cfg.Archive.Guard().Permits(q.who, k.action) {
			continue
		}
		// Reports need another permission than patients, so each type gets its own call of the guard.
		inner := *q
		_, err := inner.guarded(ctx, k, 's', "", func() (any, []resource, error) {
			found, err := inner.referringTo(k, matches)
			all = append(all, found...)
			return nil, found, err
		})
		if q.verdict, q.warnings = inner.verdict, inner.warnings; err != nil {
			return nil, err
		}
	}
	for _, r := range all {
		have[r.ref] = true
	}
	for i := 0; i < len(all); i++ {
		for _, in := range s.includes {
			if !strings.HasPrefix(all[i].ref, in.source+"/") || i >= len(matches) && !in.iterates {
				continue
			}
			for _, ref := range all[i].refs[in.name] {
				name, id, _ := strings.Cut(ref, "/")
				if have[ref] || !q.inScope(name, 'r') {
					continue
				}
				have[ref] = true
				included, found, err := q.lookUp(kindNamed(name), id)
				if err != nil {
					return nil, err
				}
				if found {
					all = append(all, included)
				}
			}
		}
	}
	return all, nil
}

// referringTo returns the resources of a type whose subject is one of the patients.
func (q *request) referringTo(k *kind, patients []resource) (found []resource, err error) {
	weight := 0
	for _, p := range patients {
		for m, err := range k.find(q, where("patient", p.ref)) {
			if err != nil {
				return nil, err
			}
			if weight > includedWeightMax {
				return nil, problemf(http.StatusBadRequest, "too-costly",
					"_revinclude adds too much to this page; lower _count, or search %s by patient", k.name)
			}
			r, err := m.build()
			if err != nil {
				return nil, err
			}
			if slices.Contains(r.refs["patient"], p.ref) {
				found, weight = append(found, r), weight+r.weight
			}
		}
	}
	return found, nil
}
