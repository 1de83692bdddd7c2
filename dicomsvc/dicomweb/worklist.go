package dicomweb

import (
	"net/http"
	"net/url"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/workflow"
)

// worklist answers GET with the entries of the Modality Worklist that match (PS3.18 §14.4), each whole, and POST with the
// new entry.
func (s *Server) worklist(w http.ResponseWriter, r *request) *problem {
	if r.Method == http.MethodPost {
		set, bad := readSet(r)
		if bad != nil {
			return bad
		}
		return s.putWorklistItem(w, r, set)
	}
	return s.sendMatches(w, r, s.cfg.Archive.Worklist)
}

// putWorklistItem answers 201 for a new entry and 200 for one that was there.
func (s *Server) putWorklistItem(w http.ResponseWriter, r *request, set *dicom.Dataset) *problem {
	item, created, err := s.cfg.Archive.PutWorklistItem(r.Context(), r.who, set)
	if err != nil {
		return refuseWork(err)
	}
	status := http.StatusOK
	if created {
		status = http.StatusCreated
	}
	at := r.root + "/mwlitems/" + item.StudyInstanceUID + "/" + url.PathEscape(item.ScheduledProcedureStepID)
	w.Header().Set("Location", at)
	found, err := s.findWorklistItem(r, item)
	if err != nil {
		return refuseWork(err)
	}
	return s.sendSets(w, r, status, found)
}

// worklistItem serves one entry by its Study Instance UID and Scheduled Procedure Step ID.
func (s *Server) worklistItem(w http.ResponseWriter, r *request) *problem {
	item := workflow.WorklistItem{StudyInstanceUID: r.study, ScheduledProcedureStepID: r.step}
	switch r.Method {
	case http.MethodDelete:
		if err := s.cfg.Archive.RemoveWorklistItem(r.Context(), r.who, item); err != nil {
			return refuseWork(err)
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	case http.MethodPut:
		set, bad := readSet(r)
		if bad != nil {
			return bad
		}
		set.SetStrings(dicom.StudyInstanceUID, item.StudyInstanceUID)
		if steps := set.Get(dicom.ScheduledProcedureStepSequence); steps != nil && len(steps.Items) == 1 {
			steps.Items[0].SetStrings(dicom.ScheduledProcedureStepID, item.ScheduledProcedureStepID)
		}
		return s.putWorklistItem(w, r, set)
	}
	found, err := s.findWorklistItem(r, item)
	if err != nil {
		return refuseWork(err)
	}
	return s.sendSets(w, r, http.StatusOK, found)
}

func (s *Server) findWorklistItem(r *request, item workflow.WorklistItem) (*dicom.Dataset, error) {
	return s.cfg.Archive.WorklistItem(r.Context(), r.who, item)
}
