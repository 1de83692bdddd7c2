package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/browse"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// This file gives the commands and the patient picker the search of the console's study list.

// listedMax bounds the studies among which a text looks for patients.
const listedMax = 10 * browse.PageMax

// listed calls visit with the matches of a filter that has a Text, until it returns false.
func (h *studyAPI) listed(c call, f StudyFilter, size int, visit func(browse.Study) bool) (more, similar bool, _ error) {
	if f.Limit < 1 || f.Limit > studiesMax || c.query.Has(pageSizeParameter) || c.query.Has(pageTokenParameter) {
		return false, false, fmt.Errorf("%w: a search for a text has no pages; give a limit from 1 to %d", config.ErrUsage, studiesMax)
	}
	q := browse.Request{
		Text: f.Text, Name: f.Name, ID: f.Patient, Accession: f.Accession, Date: f.Date, Modality: f.Modality, Description: f.Description,
		Limit: min(size, browse.PageMax), RoughTotal: true,
	}
	if id := parse.Trim(f.Patient); !strings.ContainsAny(id, "*?^") {
		q.ID, q.PatientID = "", id
	}
	for ; q.Offset < listedMax; q.Offset += q.Limit {
		page, err := h.lister.List(c.ctx, c.by, q)
		for _, study := range page.Studies {
			if !visit(study) {
				return true, page.Similar, nil
			}
		}
		if similar = similar || page.Similar; err != nil || len(page.Studies) < q.Limit {
			return page.Partial, similar, err
		}
	}
	return true, similar, nil
}

func (h *studyAPI) studiesByText(c call, f StudyFilter) (list StudyList, err error) {
	var uids []string
	list.Studies = []StudyLine{}
	list.More, list.Similar, err = h.listed(c, f, f.Limit+1, func(s browse.Study) bool {
		uids = append(uids, s.UID)
		return len(uids) <= f.Limit
	})
	if len(uids) == 0 || err != nil {
		return list, err
	}
	c.ctx = access.Undisclosed(c.ctx)
	q := catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: uids[:min(len(uids), f.Limit)]}}}
	matches, _, err := h.search(c, q, PatientFilter{Limit: f.Limit}, func(*catalog.Match) bool { return true })
	if err == nil {
		list.Studies, err = h.linesOf(c, matches)
	}
	return list, err
}

// patientsByText also finds those whom only ADT has named, for a caller without limits.
func (h *studyAPI) patientsByText(c call, f PatientFilter) (list PatientList, err error) {
	list.Patients = []curate.PatientSummary{}
	seen := map[catalog.PatientKey]bool{}
	add := func(p curate.PatientSummary) (hasRoom bool) {
		key := catalog.PatientKey{ID: p.ID, Issuer: p.Issuer}
		if seen[key] || key.ID == "" {
			return true
		}
		if hasRoom = len(list.Patients) < f.Limit; hasRoom {
			list.Patients, seen[key] = append(list.Patients, p), true
		}
		return hasRoom
	}
	list.More, list.Similar, err = h.listed(c, StudyFilter{PatientFilter: f}, 10*f.Limit, func(s browse.Study) bool {
		// A study in question may be a stranger's, whose name must not lead to this patient.
		return s.Doubted && !strings.Contains(f.Text, s.PatientID) || add(curate.PatientSummary{ID: s.PatientID, Issuer: s.Issuer, Name: s.PatientName, BirthDate: s.BirthDate, Sex: s.Sex})
	})
	var admitted browse.Admissions
	if err == nil && (!list.More || list.Similar) && f.Name+f.Patient == "" {
		admitted, err = h.lister.Admitted(c.ctx, c.by, f.Text, f.Limit+1)
	}
	// Similar patients appear only if nobody matches exactly.
	if len(list.Patients) == 0 || list.Similar && !admitted.Similar && len(admitted.Patients) > 0 {
		list.Patients, list.Similar, list.More = list.Patients[:0], admitted.Similar, list.More && !list.Similar
		clear(seen)
	}
	if list.More = list.More || admitted.Partial; list.Similar == admitted.Similar {
		for _, r := range admitted.Patients {
			v := r.Values
			if !add(curate.PatientSummary{ID: r.Key.ID, Issuer: r.Key.Issuer, Name: v[dicom.PatientName], BirthDate: v[dicom.PatientBirthDate], Sex: v[dicom.PatientSex]}) {
				list.More = true
				break
			}
			c.visit.subjects = append(c.visit.subjects, access.Subject{Patient: r.Key})
		}
	}
	for i := 0; i < len(list.Patients) && err == nil; i++ {
		p := &list.Patients[i]
		key := catalog.PatientKey{ID: p.ID, Issuer: p.Issuer}
		q := catalog.Query{Level: catalog.LevelPatient, Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{p.ID}}}, Patients: []catalog.PatientKey{key}}
		for m, failed := range verdict.Aside(h.query.Search(access.Undisclosed(c.ctx), c.by, &q)) {
			if err = failed; err == nil && m.PatientKey == key { // the study may describe a stranger under this ID
				*p = curate.SummarizePatient(m)
			}
		}
	}
	slices.SortStableFunc(list.Patients, func(a, b curate.PatientSummary) int {
		return cmp.Compare(dicom.FoldName(a.Name), dicom.FoldName(b.Name))
	})
	return list, err
}
