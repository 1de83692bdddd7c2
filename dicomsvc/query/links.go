package query

import (
	"context"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// withLinks widens a query for one patient to all of that person's identities, if p is set to
// follow links. It returns q itself if the patient has no links, or if q gives no issuer and
// several issuers use the ID.
func (s *Service) withLinks(ctx context.Context, p catalog.Principal, q *catalog.Query) (*catalog.Query, error) {
	if s.cfg.Identities == nil || len(q.Patients) > 0 || !s.finder.guard.FollowsLinks(p) {
		return q, nil
	}
	key, named, err := s.namedPatient(ctx, p, q)
	if !named || err != nil {
		return q, err
	}
	linked, err := s.cfg.Identities.Linked(ctx, key)
	if err != nil || len(linked) < 2 {
		return q, err
	}
	// A caller who may not see the patient must not learn who is linked to that patient.
	if view := s.finder.scopeOf(p, access.Query); view != nil {
		if seen, err := view.match(ctx, &catalog.Match{PatientKey: linked[0]}); !seen || err != nil {
			return q, err
		}
	}
	return among(q, linked), nil
}

// among returns q with some patients in place of the one that it names.
func among(q *catalog.Query, patients []catalog.PatientKey) *catalog.Query {
	wide := *q
	wide.Patients = patients
	wide.Keys = append(slices.DeleteFunc(slices.Clone(q.Keys), func(k catalog.Key) bool {
		return k.Tag == dicom.PatientID || k.Tag == dicom.IssuerOfPatientID
	}), catalog.Key{Tag: dicom.PatientID, VR: dicom.LO, Values: idsOf(patients)})
	return &wide
}

// idsOf returns the IDs of some patients, each once.
func idsOf(patients []catalog.PatientKey) (ids []string) {
	for _, k := range patients {
		if !slices.Contains(ids, k.ID) {
			ids = append(ids, k.ID)
		}
	}
	return ids
}

// patientIn returns the Patient ID and the issuer in a query, and whether they name one patient.
func patientIn(q *catalog.Query) (key catalog.PatientKey, isOne bool) {
	for _, k := range q.Keys {
		value := strings.Trim(strings.Join(k.Values, `\`), " \x00")
		switch k.Tag {
		case dicom.PatientID:
			key.ID = value
		case dicom.IssuerOfPatientID:
			key.Issuer = value
		}
	}
	return key, key.ID != "" && !strings.ContainsAny(key.ID+key.Issuer, `*?\`)
}

// namedPatient returns the one patient that a query means. The issuer comes from the query, else
// from the caller's AE record, else from the only patient who has the ID.
func (s *Service) namedPatient(ctx context.Context, p catalog.Principal, q *catalog.Query) (key catalog.PatientKey, named bool, err error) {
	if key, named = patientIn(q); !named || key.Issuer != "" {
		return key, named, nil
	}
	own := s.finder.guard.Directory().Sender(p).Issuer
	keys, err := s.cfg.Identities.WithID(ctx, key.ID)
	if i := slices.IndexFunc(keys, func(k catalog.PatientKey) bool { return k.Issuer == own }); own != "" && i >= 0 {
		return keys[i], true, nil
	}
	if err != nil || len(keys) != 1 || own != "" && keys[0].Issuer != "" {
		return key, false, err
	}
	return keys[0], true, nil
}
