package fhir

import (
	"context"
	"net/http"
	"time"

	"osteon/dicomsvc/status"
)

// The two documents that need no sign-in.
const (
	pathMetadata = "metadata"
	pathSMART    = ".well-known/smart-configuration"
)

type object = map[string]any

// capabilities returns the CapabilityStatement.
func (s *Server) capabilities(q *request) object {
	var resources []object
	for _, k := range kinds {
		var params []object
		for _, p := range k.params {
			params = append(params, object{"name": p.name, "type": p.kind, "documentation": p.help})
		}
		resource := object{
			"type": k.name, "versioning": "no-version", "searchParam": params,
			"interaction": []object{{"code": "read"}, {"code": "search-type"}},
		}
		var includes []string
		for _, name := range k.includes {
			includes = append(includes, k.name+":"+name)
		}
		if includes != nil {
			resource["searchInclude"] = includes
		}
		resources = append(resources, resource)
	}
	software := object{"name": "Osteon"}
	if s.cfg.Version != "" {
		software["version"] = s.cfg.Version
	}
	smart := coding{System: "http://terminology.hl7.org/CodeSystem/restful-security-service", Code: "SMART-on-FHIR"}
	return object{
		"resourceType": "CapabilityStatement", "status": "active", "kind": "instance", "date": s.started.UTC().Format(time.RFC3339),
		"fhirVersion": "4.0.1", "format": []string{mediaFHIR, "json"}, "software": software,
		"implementation": object{"description": "Osteon image archive", "url": q.base},
		"rest": []object{{
			"mode": "server", "resource": resources,
			"security": object{"cors": len(s.cfg.Origins) > 0, "service": []concept{{Coding: []coding{smart}}}},
		}},
	}
}

// A Provider is the OpenID provider at which SMART apps get their tokens. The strings are URLs.
type Provider struct {
	Issuer        string `json:"issuer,omitempty"`
	JWKS          string `json:"jwks_uri"`
	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`
	Introspection string `json:"introspection_endpoint,omitempty"`
	// NamesUser is set if the provider offers the scope fhirUser.
	NamesUser bool `json:"-"`
	// ChoosesPatient is set if the provider offers the scope launch/patient.
	ChoosesPatient bool `json:"-"`
}

type smartConfiguration struct {
	Provider
	GrantTypes       []string `json:"grant_types_supported"`
	ResponseTypes    []string `json:"response_types_supported"`
	ChallengeMethods []string `json:"code_challenge_methods_supported"`
	Scopes           []string `json:"scopes_supported"`
	Capabilities     []string `json:"capabilities"`
}

func (s *Server) smartConfiguration(ctx context.Context) (c smartConfiguration, err error) {
	if err = status.ErrNotFound; s.cfg.Provider != nil {
		c.Provider, err = s.cfg.Provider(ctx)
	}
	switch {
	case status.IsNotFound(err):
		return c, problemf(http.StatusNotFound, "not-found", "SMART needs an OpenID provider; an administrator registers one with osteon idp add")
	case err != nil:
		return c, problemf(http.StatusServiceUnavailable, "transient", "the OpenID provider does not answer; try again, or ask an administrator to run osteon idp test")
	}
	c.GrantTypes, c.ResponseTypes, c.ChallengeMethods = []string{"authorization_code"}, []string{"code"}, []string{"S256"}
	c.Scopes = []string{"launch/patient", "patient/*.read", "patient/*.rs", "user/*.read", "user/*.rs"}
	for _, k := range kinds {
		c.Scopes = append(c.Scopes, "patient/"+k.name+".read", "patient/"+k.name+".rs")
	}
	// This is the set "Clinician Access for Standalone". permission-v2 would promise that scopes
	// with a query work.
	c.Capabilities = []string{
		"launch-standalone", "client-public", "client-confidential-symmetric",
		"permission-patient", "permission-user", "permission-v1",
	}
	if c.ChoosesPatient {
		c.Capabilities = append(c.Capabilities, "context-standalone-patient")
	}
	if c.NamesUser {
		c.Capabilities = append(c.Capabilities, "sso-openid-connect")
		c.Scopes = append(c.Scopes, "openid", "fhirUser")
	} else {
		c.Issuer = "" // SMART allows it only with sso-openid-connect
	}
	return c, nil
}
