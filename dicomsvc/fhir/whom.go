package fhir

import (
	"net/http"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// A selection is a set that the clauses of a search narrow. The zero value holds everything.
type selection[T comparable] struct {
	narrowed bool
	members  []T
}

// narrow keeps only the members that are among some.
func (s *selection[T]) narrow(some []T) {
	var kept []T
	for _, member := range some {
		if (!s.narrowed || slices.Contains(s.members, member)) && !slices.Contains(kept, member) {
			kept = append(kept, member)
		}
	}
	s.narrowed, s.members = true, kept
}

// narrowBy applies clauses. resolve returns the members that one value means.
func (s *selection[T]) narrowBy(clauses []clause, resolve func(token) ([]T, error)) error {
	for _, values := range clauses {
		var some []T
		for _, t := range values {
			more, err := resolve(t)
			if err != nil {
				return err
			}
			some = append(some, more...)
		}
		s.narrow(some)
	}
	return nil
}

func (s *selection[T]) has(member T) bool { return !s.narrowed || slices.Contains(s.members, member) }

func (s *selection[T]) empty() bool { return s.narrowed && len(s.members) == 0 }

// queryOf returns a query for exactly some patients, or for all if there are none.
func queryOf(level catalog.Level, patients ...catalog.PatientKey) *catalog.Query {
	query := &catalog.Query{Level: level, Patients: patients}
	if len(patients) > 0 {
		ids := catalog.Key{Tag: dicom.PatientID, VR: dicom.LO}
		for _, key := range patients {
			if id := literal(key.ID); !slices.Contains(ids.Values, id) {
				ids.Values = append(ids.Values, id)
			}
		}
		query.Keys = []catalog.Key{ids}
	}
	return query
}

// ownPatients returns the patients to whom the caller's limits are confined, as those of a SMART
// token are. It saves a search from reading every study.
func (q *request) ownPatients() (own selection[catalog.PatientKey]) {
	limits, limited := q.cfg.Archive.Guard().Limits(q.who, access.Query)
	var all []catalog.PatientKey
	for _, l := range limits {
		all, limited = append(all, l.Patients...), limited && len(l.Patients) > 0
	}
	if limited {
		own.narrow(all)
	}
	return own
}

// attributesOf returns the patient's attributes, or nil if the caller sees no study of the patient.
func (q *request) attributesOf(key catalog.PatientKey) (*dicom.Dataset, error) {
	for m, err := range verdict.Aside(q.cfg.Archive.Queries().Search(q.ctx, q.who, queryOf(catalog.LevelPatient, key))) {
		if err != nil {
			return nil, err
		}
		return m.Attributes, nil
	}
	return nil, nil
}

// sees reports whether the caller may learn of a patient. A caller who is limited by anything but
// the patient needs a study of the patient within the limits.
func (q *request) sees(key catalog.PatientKey) (bool, error) {
	limits, limited := q.cfg.Archive.Guard().Limits(q.who, access.Query)
	if !limited || slices.ContainsFunc(limits, func(l access.Limit) bool {
		return len(l.Sites)+len(l.Issuers)+len(l.Keys) == 0 && slices.Contains(l.Patients, key)
	}) {
		return true, nil
	}
	attributes, err := q.attributesOf(key)
	return attributes != nil, err
}

// identitiesOf returns the patient after merges, followed by the linked identities. It returns none
// if the caller may not learn of the patient, because the links would tell who that is.
func (q *request) identitiesOf(key catalog.PatientKey) ([]catalog.PatientKey, error) {
	if key.ID == "" {
		return nil, nil
	}
	linked, err := q.cfg.Archive.Identities().Linked(q.ctx, key)
	if err != nil {
		return nil, err
	}
	if seen, err := q.sees(linked[0]); !seen || err != nil {
		return nil, err
	}
	return linked, nil
}

// referenced returns the identities of the patient that a reference names.
func (q *request) referenced(t token) ([]catalog.PatientKey, error) {
	id := strings.TrimPrefix(strings.TrimPrefix(t.value, q.base+"/"), "Patient/")
	if t.qualified || strings.Contains(id, "/") {
		return nil, invalid("patient takes Patient/ID of this server; search by a patient ID with patient.identifier=SYSTEM|VALUE")
	}
	key, err := resolvePatientID(q.ctx, q.cfg.Archive, id)
	if err != nil {
		return nil, err
	}
	return q.identitiesOf(key)
}

// identified returns the people who have an identifier, each as identitiesOf does. It leaves out
// keys of which the archive knows nothing.
func (q *request) identified(t token) (people [][]catalog.PatientKey, err error) {
	known, err := q.cfg.Archive.Identities().WithID(q.ctx, t.value)
	if err != nil {
		return nil, err
	}
	// A merged patient, or one whose first study is not applied yet, is found by its key alone.
	issuers := []string{q.cfg.Issuer, ""}
	if t.qualified {
		issuers = issuersFor(t.system)
	}
	keys := slices.Clone(known)
	for _, issuer := range issuers {
		if key := (catalog.PatientKey{Issuer: issuer, ID: t.value}); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	for _, key := range keys {
		p, err := q.patientAt(key)
		if err != nil {
			return nil, err
		}
		if p != nil && authorityOf(key.Issuer, p.attributes, dicom.IssuerOfPatientIDQualifiersSequence).matches(t) {
			people = append(people, p.identities)
		}
	}
	return people, nil
}

// identifiedPerson returns the identities of the one person who has an identifier. Equal IDs of
// different issuers are different people, so a search must not mix their studies.
func (q *request) identifiedPerson(t token) ([]catalog.PatientKey, error) {
	people, err := q.identified(t)
	if err != nil || people == nil {
		return nil, err
	}
	for _, other := range people[1:] {
		if !t.qualified && !slices.Contains(people[0], other[0]) {
			return nil, problemf(http.StatusBadRequest, "multiple-matches",
				"several issuers use this patient ID for different people; give the issuer as SYSTEM|VALUE, which Patient?identifier=VALUE shows")
		}
	}
	return slices.Concat(people...), nil
}

// patientsOf returns the patients that the criteria of a search for studies or reports allow.
func (q *request) patientsOf(c criteria) (selection[catalog.PatientKey], error) {
	patients := q.ownPatients()
	if err := patients.narrowBy(c.tokens["patient"], q.referenced); err != nil {
		return patients, err
	}
	err := patients.narrowBy(c.tokens[patientIdentifier], q.identifiedPerson)
	return patients, err
}
