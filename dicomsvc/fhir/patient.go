package fhir

import (
	"cmp"
	"iter"
	"strconv"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

type patientResource struct {
	head
	Identifier []identifier  `json:"identifier"`
	Active     bool          `json:"active"`
	Name       []humanName   `json:"name,omitempty"`
	Gender     string        `json:"gender,omitempty"`
	BirthDate  string        `json:"birthDate,omitempty"`
	Link       []patientLink `json:"link,omitempty"`
}

type patientLink struct {
	Other reference `json:"other"`
	Type  string    `json:"type"`
}

var genders = map[string]string{"M": "male", "F": "female", "O": "other"}

// A patient is one identity that the caller may see.
type patient struct {
	key catalog.PatientKey
	// attributes come from the studies, or from ADT if there is none. They are nil after a merge.
	attributes *dicom.Dataset
	// identities is the result of identitiesOf. It begins with another key if the patient was merged.
	identities []catalog.PatientKey
	traits     *catalog.Traits // caches traitsOf
}

// patientAt returns nil if the archive knows nothing of a key, or the caller may not see it.
func (q *request) patientAt(key catalog.PatientKey) (p *patient, err error) {
	p = &patient{key: key}
	if p.identities, err = q.identitiesOf(key); err != nil || p.identities == nil {
		return nil, err
	}
	if p.identities[0] != key {
		return p, nil
	}
	if p.attributes, err = q.attributesOf(key); err != nil {
		return nil, err
	}
	if p.attributes != nil {
		return p, nil
	}
	err = q.withCatalog(func(r *catalog.Reader) error {
		stated, err := adt.Current(q.ctx, r, key)
		if err != nil {
			return err
		}
		p.attributes = new(dicom.Dataset)
		for tag, value := range stated.Values {
			p.attributes.SetStrings(tag, value)
		}
		merged, err := r.MergedKeys(q.ctx, key)
		if len(stated.Values) == 0 && len(merged) < 2 && len(p.identities) < 2 {
			p = nil
		}
		return err
	})
	return p, err
}

func (q *request) withCatalog(read func(*catalog.Reader) error) error {
	r, done, err := q.cfg.Archive.Backlog().Reader()
	if err != nil {
		return err
	}
	defer done()
	return read(r)
}

func (q *request) findPatients(c criteria) iter.Seq2[match, error] {
	return stream(func(visit func(match) bool) error {
		var keys selection[catalog.PatientKey]
		err := keys.narrowBy(c.tokens["_id"], func(t token) ([]catalog.PatientKey, error) {
			key, err := resolvePatientID(q.ctx, q.cfg.Archive, t.value)
			return []catalog.PatientKey{key}, err
		})
		if err != nil {
			return err
		}
		err = keys.narrowBy(c.tokens["identifier"], func(t token) (survivors []catalog.PatientKey, err error) {
			people, err := q.identified(t)
			for _, identities := range people {
				survivors = append(survivors, identities[0])
			}
			return survivors, err
		})
		if err != nil {
			return err
		}
		if !keys.narrowed {
			keys = q.ownPatients()
		}
		if !keys.narrowed {
			return q.eachPatient(c, visit)
		}
		for _, key := range keys.members {
			p, err := q.patientAt(key)
			if err != nil {
				return err
			}
			if more, err := q.offerPatient(c, p, visit); !more || err != nil {
				return err
			}
		}
		return nil
	})
}

// eachPatient visits the patients who have an ID and a study within the caller's limits.
func (q *request) eachPatient(c criteria, visit func(match) bool) error {
	for m, err := range q.walkPatients(c.walk, c) {
		if err != nil {
			return err
		}
		if more, err := q.offerPatient(c, &patient{key: m.PatientKey, attributes: m.Attributes}, visit); !more || err != nil {
			return err
		}
	}
	return nil
}

// offerPatient visits a patient who meets the criteria. p may be nil.
func (q *request) offerPatient(c criteria, p *patient, visit func(match) bool) (more bool, err error) {
	if p == nil || p.key.ID == "" || !c.admits("active", "", strconv.FormatBool(p.attributes != nil)) {
		return true, nil
	}
	var traits catalog.Traits
	// Empty traits fail every test of a trait, so a search without such a test saves the read.
	if p.attributes != nil && (!c.admitsTraits(traits) || q.params.Has("_sort")) {
		if traits, err = q.traitsOf(p); err != nil {
			return false, err
		}
	}
	return !c.admitsTraits(traits) || visit(match{
		sortKey: func(param string) string { return patientSortKey(p.key, traits, param) },
		updated: func() (time.Time, error) { return q.patientUpdated(p.key) },
		build:   func() (resource, error) { return q.buildPatient(p) },
	}), nil
}

func (q *request) patientRef(key catalog.PatientKey) string {
	return "Patient/" + patientID(key)
}

// patientIdentifierOf returns a patient's ID. attributes may be nil.
func patientIdentifierOf(key catalog.PatientKey, attributes *dicom.Dataset) identifier {
	if key.Issuer == "" {
		attributes = nil
	}
	return authorityOf(key.Issuer, attributes, dicom.IssuerOfPatientIDQualifiersSequence).identifier("MR", clean(key.ID))
}

func (q *request) buildPatient(p *patient) (r resource, err error) {
	if p.identities == nil {
		if p.identities, err = q.cfg.Archive.Identities().Linked(q.ctx, p.key); err != nil {
			return r, err
		}
	}
	updated, err := q.patientUpdated(p.key)
	if err != nil {
		return r, err
	}
	body := &patientResource{
		head:       headOf("Patient", patientID(p.key), updated),
		Identifier: []identifier{patientIdentifierOf(p.key, p.attributes)}, Active: p.identities[0] == p.key,
	}
	if p.attributes != nil {
		t, err := q.traitsOf(p)
		if err != nil {
			return r, err
		}
		body.Name, body.Gender = namesOf(t.Name), genders[t.Sex]
		body.BirthDate = momentOf(t.BirthDate, "", "", time.UTC).text
	}
	r = resource{ref: body.ref(), body: body, refs: map[string][]string{}, subjects: []access.Subject{{Patient: p.key}}}
	addLink := func(kind string, other catalog.PatientKey) {
		body.Link = append(body.Link, patientLink{reference{Reference: q.patientRef(other)}, kind})
		r.refs["link"] = append(r.refs["link"], q.patientRef(other))
		r.subjects = append(r.subjects, access.Subject{Patient: other})
	}
	if !body.Active {
		addLink("replaced-by", p.identities[0])
		return r, nil
	}
	for _, other := range p.identities[1:] {
		seen, err := q.sees(other)
		if err != nil {
			return r, err
		}
		if seen {
			addLink("seealso", other)
		}
	}
	return r, q.withCatalog(func(cat *catalog.Reader) error {
		merged, err := cat.MergedKeys(q.ctx, p.key)
		for _, former := range merged[min(1, len(merged)):] {
			old := patientIdentifierOf(former, nil)
			old.Use = "old"
			body.Identifier = append(body.Identifier, old)
		}
		return err
	})
}

// correctedAt returns when a patient was last corrected, or another patient was merged into it.
func (q *request) correctedAt(cat *catalog.Reader, key catalog.PatientKey) (at time.Time, err error) {
	at, known := q.corrected[key]
	if known || key.ID == "" {
		return at, nil
	}
	merged, err := cat.MergedKeys(q.ctx, key)
	if err != nil {
		return at, err
	}
	for _, k := range merged {
		corrections, err := cat.PatientCorrections(q.ctx, k)
		if err != nil {
			return at, err
		}
		for _, c := range corrections {
			at = later(at, c.At)
		}
	}
	if len(q.corrected) < sortMax {
		q.corrected[key] = at
	}
	return at, nil
}

// patientUpdated returns the later of the last correction and the last change of a study. For
// a patient without studies, the last ADT message or listing by a migration takes its place.
func (q *request) patientUpdated(key catalog.PatientKey) (at time.Time, err error) {
	err = q.withCatalog(func(cat *catalog.Reader) error {
		if at, err = q.correctedAt(cat, key); err != nil {
			return err
		}
		studies, err := cat.PatientStudies(q.ctx, key)
		if err == nil && len(studies) == 0 {
			record, err := adt.Current(q.ctx, cat, key)
			for _, stated := range record.Stated {
				at = later(at, stated)
			}
			listed, failed := query.PatientListedAt(q.ctx, q.cfg.Archive.Queries(), q.who, key)
			at = later(at, listed)
			return cmp.Or(err, failed)
		}
		for _, s := range studies {
			updated, err := catalog.UpdatedAt(q.ctx, cat, s.StudyInstanceUID)
			if err != nil {
				return err
			}
			at = later(at, updated)
		}
		return err
	})
	return at, err
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
