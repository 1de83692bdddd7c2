package idp

import (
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

// patientScope matches the scopes of SMART 1 (read, write, *) and SMART 2 (some of cruds). A scope
// with a query opens nothing, because Osteon cannot keep to the query.
var patientScope = regexp.MustCompile(`^patient/(\*|[A-Za-z]+)\.(read|write|\*|c?r?u?d?s?)$`)

// launchOf returns the patient to whom a token is confined, or nil if it names none. A token with
// patient scopes and no patient is rejected: its bearer's roles would open every patient.
func launchOf(c claims) (*people.Launch, error) {
	l := &people.Launch{Patient: c.text("patient")}
	for _, scope := range strings.Fields(strings.Join(slices.Concat(c.list("scope"), c.list("scp")), " ")) {
		l.Scoped = l.Scoped || strings.HasPrefix(scope, "patient/")
		m := patientScope.FindStringSubmatch(scope)
		if m == nil || m[2] == "write" {
			continue
		}
		both := m[2] == "read" || m[2] == "*"
		if both || strings.Contains(m[2], "r") {
			l.Read = append(l.Read, m[1])
		}
		if both || strings.Contains(m[2], "s") {
			l.Search = append(l.Search, m[1])
		}
	}
	switch {
	case c["patient"] == nil && !l.Scoped:
		return nil, nil
	case l.Patient == "" || len(l.Patient) > patientBytesMax:
		return nil, rejected("a token for one patient needs a patient claim that is a text of 1 to %d bytes", patientBytesMax)
	}
	return l, nil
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
	return fhir.Provider{Issuer: d.Issuer, JWKS: d.JWKS, Authorization: d.Authorization, Token: d.Token, Introspection: d.Introspection}, nil
}
