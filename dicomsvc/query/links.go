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
	ids := catalog.Key{Tag: dicom.PatientID, VR: dicom.LO}
	for _, k := range linked {
		ids.Values = append(ids.Values, k.ID)
	}
	wide := *q
	wide.Patients = linked
	wide.Keys = append(slices.DeleteFunc(slices.Clone(q.Keys), func(k catalog.Key) bool {
		return k.Tag == dicom.PatientID || k.Tag == dicom.IssuerOfPatientID
	}), ids)
	return &wide, nil
}

// namedPatient returns the one patient that a query means. The issuer comes from the query, else
// from the caller's AE record, else from the only patient who has the ID.
func (s *Service) namedPatient(ctx context.Context, p catalog.Principal, q *catalog.Query) (key catalog.PatientKey, named bool, err error) {
	for _, k := range q.Keys {
		value := strings.Trim(strings.Join(k.Values, `\`), " \x00")
		switch k.Tag {
		case dicom.PatientID:
			key.ID = value
		case dicom.IssuerOfPatientID:
			key.Issuer = value
		}
	}
	if key.ID == "" || strings.ContainsAny(key.ID+key.Issuer, `*?\`) {
		return key, false, nil
	}
	if key.Issuer != "" {
		return key, true, nil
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
