package node

import (
	"context"

	"osteon/dicomsvc/fhir"
	"osteon/node/auth"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// fhirConfig connects the FHIR front end to the node.
func fhirConfig(n *Node) fhir.Config {
	return fhir.Config{
		Archive: n.archive, Identify: n.people.Authenticate, InScope: n.registry.InScope, Provider: n.providers.SMARTProvider,
		Issuer: n.cfg.Issuer, PublicRoot: n.cfg.HTTP.PublicRoot, Origins: n.cfg.HTTP.Origins,
		LocalTime: n.localTime, Version: member.Build(), Now: n.env.Now, Log: n.env.Log,
		MAC: n.member.Vault().MAC,
	}
}

// launches tells the policy about SMART tokens. The archive opens later, but before the first request.
func launches(n *Node) func(catalog.Principal) *auth.Launch {
	return func(p catalog.Principal) *auth.Launch {
		l, grants := n.people.LaunchOf(p)
		if l == nil {
			return nil
		}
		return &auth.Launch{Opens: l.Opens, Grants: grants, NeedsRole: !l.Scoped, AnyPatient: l.Narrowed && l.Patient == "", Patients: func() ([]catalog.PatientKey, error) {
			return fhir.PatientsOf(context.Background(), n.archive, l.Patient)
		}}
	}
}
