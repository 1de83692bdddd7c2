package fhir

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A study of which every image was rejected or moved away is in no search. A poll by _lastUpdated
// still lists it as withdrawn, so that a health record can drop its own entry.

const systemStudyStatus = "http://hl7.org/fhir/imagingstudy-status"

// withdrawnParams are the parameters that a withdrawn study can meet. It has no other values.
var withdrawnParams = []string{"_id", "patient", patientIdentifier, "status", "status:not"}

// isPoll reports whether a search asks for the changes since some time, and can match withdrawn studies.
func (c criteria) isPoll() bool {
	for name := range c.tokens {
		if !slices.Contains(withdrawnParams, name) {
			return false
		}
	}
	since, _ := c.dates[paramUpdated.name].bounds()
	return !since.IsZero() && c.subject == nil && len(c.dates) == 1
}

// eachWithdrawn visits the withdrawn studies among uids. They precede the other matches of a poll.
func (q *request) eachWithdrawn(c criteria, uids selection[string], visit func(match) bool) (more bool, err error) {
	if !c.isPoll() || c.walk.from != "" {
		return true, nil
	}
	patients, err := q.patientsOf(c)
	if err != nil {
		return false, err
	}
	since, _ := c.dates[paramUpdated.name].bounds()
	emptied, err := catalog.EmptiedSince(q.ctx, q.cfg.Archive.Ring().Records().Reader(), since)
	if err != nil {
		return false, err
	}
	reach := q.cfg.Archive.Queries().Reach(q.who, access.Query)
	departed, err := q.departures(patients, since)
	if err != nil {
		return false, err
	}
	emptied = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(emptied, maps.Keys(departed)))))
	for _, uid := range slices.DeleteFunc(emptied, func(uid string) bool { return !uids.has(uid) }) {
		w, err := q.withdrawn(uid, patients, departed[uid])
		if err != nil {
			return false, err
		} else if w == nil || !c.admits("status", systemStudyStatus, w.status) {
			continue
		}
		covered, err := reach.Covers(q.ctx, uid)
		if w.hasLeft {
			covered, err = q.sees(w.patient)
		}
		if err != nil {
			return false, err
		} else if covered && !visit(match{
			sortKey: func(param string) string { return map[string]string{paramID.name: uid}[param] },
			updated: func() (time.Time, error) { return w.updated, nil },
			build:   func() (resource, error) { return q.buildWithdrawn(w), nil },
		}) {
			return false, nil
		}
	}
	return true, nil
}

// A withdrawal is all that a poll says of such a study. The exam may have been another person's.
type withdrawal struct {
	study, status string
	patient       catalog.PatientKey
	updated       time.Time
	hasLeft       bool // it is another patient's now
}

// departures returns the studies that a move or its undoing may have taken from some patients since a time.
func (q *request) departures(patients selection[catalog.PatientKey], since time.Time) (map[string]*withdrawal, error) {
	found, r := map[string]*withdrawal{}, q.cfg.Archive.Ring().Records().Reader()
	for _, patient := range patients.members {
		ids := []catalog.PatientKey{patient} // grows by those who were merged into her
		for i := 0; i < len(ids); i++ {
			named, err1 := catalog.CorrectionsNaming(q.ctx, r, ids[i])
			left, err2 := catalog.MovesFrom(q.ctx, r, ids[i])
			for _, c := range append(named, left...) {
				if c.Kind == catalog.MergePatient && c.To == ids[i] && !c.Undone() && !slices.Contains(ids, c.Patient) {
					ids = append(ids, c.Patient)
				} else if c.Kind == catalog.MoveStudy {
					found[c.Study] = &withdrawal{study: c.Study, status: "entered-in-error", patient: patient, hasLeft: true}
				}
			}
			if err := cmp.Or(err1, err2); err != nil {
				return nil, err
			}
		}
	}
	for uid, w := range found {
		made, err := catalog.CorrectionsNaming(q.ctx, r, catalog.PatientKey{}, uid)
		if err != nil {
			return nil, err
		}
		for _, c := range made {
			if at := cmp.Or(c.UndoneAt, c.At); c.Kind == catalog.MoveStudy && at.After(w.updated) {
				w.updated = at
			}
		}
		if w.updated.Before(since) {
			delete(found, uid)
		}
	}
	return found, nil
}

// withdrawn returns nil unless a study is one of the patients' and shows the caller nothing, or has left them.
func (q *request) withdrawn(uid string, patients selection[catalog.PatientKey], departure *withdrawal) (*withdrawal, error) {
	cat, done, err := q.cfg.Archive.Backlog().ReaderOf(q.ctx, backlog.OutlineOf(uid))
	if err != nil {
		return nil, err
	}
	defer done()
	study, err := q.cfg.Archive.Guard().Reader(cat, q.who).Study(q.ctx, uid)
	if status.IsNotFound(err) {
		return nil, nil
	} else if err == nil && !patients.has(study.PatientKey) {
		return departure, nil
	} else if err != nil || study.Instances > 0 {
		return nil, err
	}
	w := &withdrawal{study: uid, status: "entered-in-error", patient: study.PatientKey}
	for l, err := range cat.Versions(q.ctx, uid, "") {
		if err != nil {
			return nil, err
		} else if l.Rejected == catalog.RejectedAsExpired { // that is no error, and R4 has no code for it
			w.status = "unknown"
			break
		}
	}
	w.updated, err = catalog.UpdatedAt(q.ctx, cat, uid)
	return w, err
}

func (q *request) buildWithdrawn(w *withdrawal) resource {
	body := &imagingStudy{
		head: headOf("ImagingStudy", w.study, w.updated), Identifier: []identifier{{System: systemUID, Value: oidPrefix + w.study}},
		Status: w.status, Subject: reference{Display: "Unidentified patient"},
	}
	if w.patient.ID != "" {
		body.Subject = reference{Reference: q.patientRef(w.patient)}
	}
	return resource{ref: body.ref(), body: body, subjects: []access.Subject{{Study: w.study, Patient: w.patient}}}
}
