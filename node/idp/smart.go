package idp

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"osteon/dicomsvc/fhir"
	"osteon/dicomsvc/status"
	"osteon/node/people"
)

// patientBytesMax bounds the patient claim.
const patientBytesMax = 600

// scopeURI may precede a scope (SMART App Launch, "Scopes and Launch Context").
var scopeURI = regexp.MustCompile(`(?i)^http://smarthealthit\.org/fhir/scopes/`)

// resourceScope matches the text after the slash in scopes of SMART 1 (read, write, *) and SMART 2
// (some of cruds). A scope with a query opens nothing, because Osteon cannot keep to the query.
var resourceScope = regexp.MustCompile(`^(\*|[A-Za-z]+)\.(read|write|\*|c?r?u?d?s?)$`)

// slashless matches the spellings for Microsoft Entra ID, which allows no slash in a scope. Azure
// writes patient/*.read as patient.all.read, and Firely as patient-*.read.
var slashless = regexp.MustCompile(`^(patient|user|system)[.-](all|\*|[A-Z][A-Za-z]*)\.(.+)$`)

// standardScope returns a scope in the short form of SMART.
func standardScope(scope string) string {
	m := slashless.FindStringSubmatch(scope)
	if m == nil {
		return scopeURI.ReplaceAllString(scope, "")
	}
	for i := range m {
		if m[i] == "all" {
			m[i] = "*"
		}
	}
	return m[1] + "/" + m[2] + "." + m[3]
}

// smart1 translates the permissions of SMART 1 into those of SMART 2.
var smart1 = map[string]string{"read": "rs", "write": "cud", "*": "cruds"}

// launchOf returns the patient and the scopes to which a token is confined, or nil if it has
// neither. A token with patient scopes and no patient is rejected: its bearer's roles would open
// every patient.
func launchOf(c claims) (*people.Launch, error) {
	scopes := map[string][]string{}
	for _, scope := range strings.Fields(strings.Join(slices.Concat(c.list("scope"), c.list("scp")), " ")) {
		if level, rest, ok := strings.Cut(standardScope(scope), "/"); ok {
			scopes[level] = append(scopes[level], rest)
		}
	}
	counted := scopes["patient"]
	l := &people.Launch{Patient: c.text("patient"), Scoped: len(counted) > 0}
	if !l.Scoped { // patient scopes need no role, so the others must not add to them
		counted = slices.Concat(scopes["user"], scopes["system"])
		l.Narrowed = len(counted) > 0
	}
	for _, scope := range counted {
		addScope(l, scope)
	}
	switch forPatient := c["patient"] != nil || l.Scoped; {
	case !forPatient && !l.Narrowed:
		return nil, nil
	case forPatient && (l.Patient == "" || len(l.Patient) > patientBytesMax):
		return nil, rejected("a token for one patient needs a patient claim that is a text of 1 to %d bytes", patientBytesMax)
	}
	return l, nil
}

// addScope adds a scope such as Patient.rs to l.
func addScope(l *people.Launch, scope string) {
	m := resourceScope.FindStringSubmatch(scope)
	if m == nil {
		return
	}
	lists := map[rune]*[]string{'c': &l.Create, 'r': &l.Read, 'd': &l.Delete, 's': &l.Search}
	for _, interaction := range cmp.Or(smart1[m[2]], m[2]) {
		if types := lists[interaction]; types != nil {
			*types = append(*types, m[1])
		}
	}
}

// SMARTProvider describes the first OpenID provider. It returns status.ErrNotFound if there is none.
func (r *Registry) SMARTProvider(ctx context.Context) (fhir.Provider, error) {
	state := r.current()
	if state.err != nil {
		return fhir.Provider{}, state.err
	}
	i := slices.IndexFunc(state.providers, func(p *provider) bool { return p.openID != nil })
	if i < 0 {
		return fhir.Provider{}, status.ErrNotFound
	}
	d, err := state.providers[i].openID.discover(ctx)
	if err != nil {
		return fhir.Provider{}, r.noted(state.providers[i], err)
	}
	return fhir.Provider{
		Issuer: d.Issuer, JWKS: d.JWKS, Authorization: d.Authorization, Token: d.Token, Introspection: d.Introspection,
		NamesUser:      slices.Contains(d.Scopes, "fhirUser"),
		ChoosesPatient: slices.Contains(d.Scopes, "launch/patient"),
	}, nil
}
