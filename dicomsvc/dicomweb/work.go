package dicomweb

import (
	"context"
	"io"
	"iter"
	"net/http"
	"slices"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/workflow"
)

// Resources of planned work: the Modality Worklist and Unified Procedure Steps (PS3.18 §11 and §14).
const (
	resWorklist     resource = "worklist"
	resWorklistItem resource = "worklist item"
)

// workService is what the resources of planned work have in common: what may be done with them, by whom, and how.
type workService struct {
	methods []string
	// act is the action that a method is, for the policy; others are readings of the worklist.
	act   map[string]access.Action
	serve func(*Server, http.ResponseWriter, *request) *problem
}

var workServices = map[resource]workService{
	resWorklist: {methods: []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodOptions},
		act: map[string]access.Action{http.MethodPost: access.Schedule}, serve: (*Server).worklist},
	resWorklistItem: {methods: []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodDelete, http.MethodOptions},
		act:   map[string]access.Action{http.MethodPut: access.Schedule, http.MethodDelete: access.Schedule},
		serve: (*Server).worklistItem},
	resWorkitems: {methods: []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodOptions},
		act: map[string]access.Action{http.MethodPost: access.Schedule}, serve: (*Server).workitems},
	resWorkitem: {methods: []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodOptions},
		act: map[string]access.Action{http.MethodPost: access.Perform}, serve: (*Server).workitem},
	resState:       {methods: []string{http.MethodPut, http.MethodOptions}, act: performing, serve: (*Server).workitemState},
	resCancel:      {methods: []string{http.MethodPost, http.MethodOptions}, act: map[string]access.Action{http.MethodPost: access.Schedule}, serve: (*Server).cancelWorkitem},
	resSubscriber:  {methods: []string{http.MethodPost, http.MethodDelete, http.MethodOptions}, act: performing, serve: (*Server).subscriber},
	resSuspension:  {methods: []string{http.MethodPost, http.MethodOptions}, act: performing, serve: (*Server).suspension},
	resEventStream: {methods: []string{http.MethodGet, http.MethodOptions}, act: performing, serve: (*Server).events},
}

// performing are the methods of whoever performs or follows workitems.
var performing = map[string]access.Action{
	http.MethodGet: access.Perform, http.MethodPut: access.Perform, http.MethodPost: access.Perform, http.MethodDelete: access.Perform,
}

// workAction returns the action that a request for planned work is; false: it is for something else.
func workAction(r *http.Request, t target) (access.Action, bool) {
	service, is := workServices[t.resource]
	if act := service.act[r.Method]; act != "" {
		return act, true
	}
	return access.Worklist, is
}

// work serves a request for planned work.
func (s *Server) work(w http.ResponseWriter, r *request, service workService) *problem {
	if !slices.Contains(service.methods, r.Method) {
		return newProblem(http.StatusMethodNotAllowed, "the method cannot be used on this resource",
			"use "+strings.Join(service.methods, ", ")).with("Allow", strings.Join(service.methods, ", "))
	}
	if changing := []string{http.MethodPost, http.MethodPut, http.MethodDelete}; slices.Contains(changing, r.Method) {
		if bad := s.sameOrigin(r); bad != nil {
			return bad
		}
	}
	return service.serve(s, w, r)
}

// worklistPath takes what is behind /mwlitems: nothing, or Study Instance UID and Scheduled Procedure Step ID.
func (p *pathReader) worklistPath(t target) (target, *problem) {
	t.resource = resWorklist
	if len(p.rest) == 0 {
		return t, nil
	}
	t.resource = resWorklistItem
	if bad := p.uid(&t.study, "Study"); bad != nil {
		return t, bad
	}
	if t.step = p.next(); t.step == "" {
		return t, noSuchResource()
	}
	return t, p.end()
}

// readSet reads the one data set that is the body of a request: a DICOM JSON object, alone or in an array, or Native DICOM XML.
func readSet(r *request) (*dicom.Dataset, *problem) {
	body, err := io.ReadAll(io.LimitReader(r.Body, workBodyBytesMax+1))
	switch {
	case err != nil:
		return nil, newProblem(http.StatusBadRequest, "the body of the request ended early", "send it again").because(err)
	case len(body) > workBodyBytesMax:
		return nil, newProblem(http.StatusRequestEntityTooLarge, "the body is longer than 4 MiB", "send one data set, without bulk data")
	}
	media, _ := parseMedia(r.Header.Get("Content-Type"))
	var set *dicom.Dataset
	switch media.kind {
	case mediaDICOMXML, "application/xml", "text/xml":
		set, err = dicom.ParseXML(body, dicom.Limits{})
	case mediaDICOMJSON, mediaJSON, "":
		set, err = workflow.ParseWrittenJSON(body)
	default:
		return nil, newProblem(http.StatusUnsupportedMediaType, "the body is neither DICOM JSON nor DICOM XML", "send "+mediaDICOMJSON+" or "+mediaDICOMXML)
	}
	if err != nil {
		return nil, newProblem(http.StatusBadRequest, "the body is not one data set: "+err.Error(), "see PS3.18 Annex F for how one is written")
	}
	if err := workflow.TidyWritten(set); err != nil {
		return nil, newProblem(http.StatusBadRequest, err.Error(), "correct the value and send the request again")
	}
	return set, nil
}

// because notes an error for the log that the client is not told.
func (p *problem) because(err error) *problem {
	p.cause = err
	return p
}

// sendSets answers with data sets in the form asked for.
func (s *Server) sendSets(w http.ResponseWriter, r *request, status int, sets ...*dicom.Dataset) *problem {
	docs, bad := s.describe(r)
	if bad != nil {
		return bad
	}
	out := &reply{w: w, status: status}
	w.Header().Set("Content-Type", docs.contentType())
	err := s.zipped(out, r, func(to io.Writer) error {
		if err := docs.begin(to); err != nil {
			return err
		}
		for _, set := range sets {
			if err := s.sendSet(to, docs, set); err != nil {
				return err
			}
		}
		return docs.end(to)
	})
	return s.finishSets(out, r, err)
}

func (s *Server) sendSet(to io.Writer, docs documents, set *dicom.Dataset) error {
	body, err := appendDocument(nil, docs, set, noBulk)
	if err != nil {
		return err
	}
	return docs.document(to, body)
}

// sendMatches answers a search of planned work, by the parameters of every search (PS3.18 §8.3.4). What matches is sent whole.
func (s *Server) sendMatches(w http.ResponseWriter, r *request, find func(context.Context, dicomsvc.Principal, []dicomsvc.Key, dicomsvc.Extended) iter.Seq2[*dicom.Dataset, error]) *problem {
	q, bad := parseSearch(target{resource: resInstances}, r.params)
	if bad != nil {
		return bad
	}
	q.match(s.cfg.Names)
	docs, bad := s.describe(r)
	if bad != nil {
		return bad
	}
	most := q.limit
	if most < 0 || most > resultsMax {
		most = resultsMax
	}
	for _, text := range q.warnings {
		w.Header().Add("Warning", warning(r, text))
	}
	w.Header().Set("Content-Type", docs.contentType())
	out := &reply{w: w, status: http.StatusOK}
	err := s.zipped(out, r, func(to io.Writer) error {
		if err := docs.begin(to); err != nil {
			return err
		}
		n := 0
		for item, err := range find(r.Context(), r.who, q.query.Keys, q.query.Extended) {
			if err != nil {
				return err
			}
			if n++; n <= q.query.Offset {
				continue
			}
			if n > q.query.Offset+most {
				if q.limit != most && !out.committed {
					w.Header().Add("Warning", warning(r, "There are additional results that can be requested."))
				}
				break
			}
			if err := s.sendSet(to, docs, item); err != nil {
				return err
			}
		}
		return docs.end(to)
	})
	return s.finishSets(out, r, err)
}

// finishSets ends an answer that zipped has written.
func (s *Server) finishSets(out *reply, r *request, err error) *problem {
	if err != nil && !out.committed {
		return searchFailure(err)
	}
	if err == nil {
		err = out.finish()
	}
	if err != nil {
		s.abort(r, err)
	}
	return nil
}

// refuseWork is failure for planned work: a data set that is not taken is the client's mistake.
func refuseWork(err error) *problem {
	return searchFailure(err)
}
