package dicomweb

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/workflow"
)

// Resources of the Worklist Service, UPS-RS (PS3.18 §11.1.1).
const (
	resWorkitems   resource = "workitems"
	resWorkitem    resource = "workitem"
	resState       resource = "workitem state"
	resCancel      resource = "workitem cancelrequest"
	resSubscriber  resource = "workitem subscriber"
	resSuspension  resource = "workitem subscriber suspend"
	resEventStream resource = "subscribers"
)

// workitemsPath takes what is behind /workitems.
func (p *pathReader) workitemsPath(t target) (target, *problem) {
	t.resource = resWorkitems
	if len(p.rest) == 0 {
		return t, nil
	}
	t.resource = resWorkitem
	if bad := p.uid(&t.instance, "SOP"); bad != nil || len(p.rest) == 0 {
		return t, bad
	}
	switch p.next() {
	case "state":
		t.resource = resState
	case "cancelrequest":
		t.resource = resCancel
	case "subscribers":
		if t.ae = p.next(); t.ae == "" {
			return t, noSuchResource()
		}
		if t.resource = resSubscriber; len(p.rest) == 1 && p.next() == "suspend" {
			t.resource = resSuspension
		}
	default:
		return t, noSuchResource()
	}
	return t, p.end()
}

// subscribersPath takes the AE behind /subscribers.
func (p *pathReader) subscribersPath(t target) (target, *problem) {
	t.resource = resEventStream
	if t.ae = p.next(); t.ae == "" {
		return t, noSuchResource()
	}
	return t, p.end()
}

// workitems answers GET with the workitems that match (PS3.18 §11.9) and creates one by POST (§11.4), whose UID may stand in
// the query: ?UID, or ?workitem=UID.
func (s *Server) workitems(w http.ResponseWriter, r *request) *problem {
	if r.Method != http.MethodPost {
		return s.sendMatches(w, r, s.cfg.Archive.Workitems)
	}
	set, bad := readSet(r)
	if bad != nil {
		return bad
	}
	uid, err := s.cfg.Archive.CreateWorkitem(r.Context(), r.who, uidIn(r.params, "workitem"), set)
	if err != nil {
		return refuseWorkitem(r, err)
	}
	w.Header().Set("Location", r.root+"/workitems/"+uid)
	w.Header().Set("Content-Location", r.root+"/workitems/"+uid)
	w.WriteHeader(http.StatusCreated)
	return nil
}

// uidIn returns the UID in a query: the value of the parameter of that name, or a parameter that is nothing but a UID.
func uidIn(params []parameter, name string) string {
	for _, p := range params {
		switch {
		case p.name == name || p.name == name+"-uid":
			return p.value
		case p.value == "" && isUID(p.name) && strings.Contains(p.name, "."):
			return p.name
		}
	}
	return ""
}

// workitem answers GET with a workitem (PS3.18 §11.5) and updates it by POST (§11.6), with its Transaction UID in the query or
// in the data set.
func (s *Server) workitem(w http.ResponseWriter, r *request) *problem {
	if r.Method != http.MethodPost {
		set, err := s.cfg.Archive.Workitem(r.Context(), r.who, r.instance)
		if err != nil {
			return refuseWorkitem(r, err)
		}
		return s.sendSets(w, r, http.StatusOK, set)
	}
	set, bad := readSet(r)
	if bad != nil {
		return bad
	}
	transaction := uidIn(r.params, "transaction")
	if transaction == "" {
		transaction = set.String(dicom.TransactionUID)
	}
	if err := s.cfg.Archive.UpdateWorkitem(r.Context(), r.who, r.instance, transaction, set); err != nil {
		return refuseWorkitem(r, err)
	}
	w.Header().Set("Content-Location", r.root+"/workitems/"+r.instance)
	w.WriteHeader(http.StatusOK)
	return nil
}

// workitemState claims, completes or cancels a workitem (PS3.18 §11.7).
func (s *Server) workitemState(w http.ResponseWriter, r *request) *problem {
	set, bad := readSet(r)
	if bad != nil {
		return bad
	}
	remark, err := s.cfg.Archive.ChangeWorkitemState(r.Context(), r.who, r.instance, set.String(dicom.TransactionUID), set.String(dicom.ProcedureStepState))
	if err != nil {
		return refuseWorkitem(r, err)
	}
	s.remark(w, r, remark)
	w.Header().Set("Content-Location", r.root+"/workitems/"+r.instance)
	w.WriteHeader(http.StatusOK)
	return nil
}

// remark tells in a Warning field what is remarkable about a request that was done.
func (s *Server) remark(w http.ResponseWriter, r *request, remark workflow.WorkitemStatus) {
	if remark != 0 {
		w.Header().Set("Warning", warning(r, remark.Error()))
	}
}

func warning(r *request, text string) string { return "299 " + r.root + ` "` + text + `"` }

// cancelWorkitem asks for a cancellation (PS3.18 §11.8); the body, with reasons, may be empty.
func (s *Server) cancelWorkitem(w http.ResponseWriter, r *request) *problem {
	var set *dicom.Dataset
	if r.ContentLength != 0 {
		var bad *problem
		if set, bad = readSet(r); bad != nil {
			return bad
		}
	}
	remark, err := s.cfg.Archive.CancelWorkitem(r.Context(), r.who, r.instance, requester(r), set)
	if err != nil {
		return refuseWorkitem(r, err)
	}
	s.remark(w, r, remark)
	w.WriteHeader(http.StatusAccepted)
	return nil
}

// requester is the AE title under which a client's requests for cancellation are passed on: what it says, or the name of its token.
func requester(r *request) string {
	name := r.who.Name
	for _, p := range r.params {
		if p.name == "requester" && p.value != "" {
			name = p.value
		}
	}
	return strings.ToValidUTF8(name[:min(len(name), aeTitleBytes)], "")
}

// subscriber subscribes an AE (PS3.18 §11.10) or ends that (§11.12).
func (s *Server) subscriber(w http.ResponseWriter, r *request) *problem {
	if r.Method == http.MethodDelete {
		if err := s.cfg.Archive.UnsubscribeWorkitems(r.Context(), r.who, r.ae, r.instance); err != nil {
			return refuseWorkitem(r, err)
		}
		w.WriteHeader(http.StatusOK)
		return nil
	}
	lock, rest := false, []parameter{}
	for _, p := range r.params {
		switch {
		case p.name == "deletionlock" && strings.EqualFold(p.value, "true"):
			lock = true
		case p.name == "deletionlock" && (p.value == "" || strings.EqualFold(p.value, "false")):
		case p.name == "deletionlock":
			return newProblem(http.StatusBadRequest, "parameter deletionlock is neither true nor false", "give true or false, or leave it out")
		case p.name == "filter": // attribute=value, several joined by commas or ampersands
			for pair := range strings.FieldsFuncSeq(p.value, func(c rune) bool { return c == ',' || c == '&' }) {
				name, value, _ := strings.Cut(pair, "=")
				rest = append(rest, parameter{name, value})
			}
		default:
			rest = append(rest, p)
		}
	}
	q, bad := parseSearch(target{resource: resInstances}, rest)
	if bad == nil && len(q.unknown) > 0 { // a misspelt filter would subscribe to everything
		bad = newProblem(http.StatusBadRequest, "parameter "+quote(q.unknown[0])+" is neither an attribute nor a parameter of a subscription",
			"use a keyword of PS3.6 (case-sensitive) or a tag of 8 hexadecimal digits")
	}
	if bad != nil {
		return bad
	}
	if err := s.cfg.Archive.SubscribeWorkitems(r.Context(), r.who, r.ae, r.instance, lock, q.query.Keys); err != nil {
		return refuseWorkitem(r, err)
	}
	channel := "ws" + strings.TrimPrefix(r.root, "http") + "/subscribers/" + url.PathEscape(r.ae)
	w.Header().Set("Content-Location", channel)
	w.WriteHeader(http.StatusCreated)
	return nil
}

// suspension keeps an AE from being subscribed to new workitems (PS3.18 §11.11).
func (s *Server) suspension(w http.ResponseWriter, r *request) *problem {
	if r.instance != workflow.AllWorkitems && r.instance != workflow.FilteredWorkitems {
		return refuseWorkitem(r, workflow.WorkitemNotAppropriate)
	}
	if err := s.cfg.Archive.SuspendWorkitems(r.Context(), r.who, r.ae); err != nil {
		return refuseWorkitem(r, err)
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

// refuseWorkitem answers with the status codes and the Warning fields of PS3.18 §11.
func refuseWorkitem(r *request, err error) *problem {
	bad := refuseWork(err)
	var status workflow.WorkitemStatus
	if !errors.As(err, &status) {
		return bad
	}
	text := "The submitted request is inconsistent with the current state of the Workitem."
	switch status {
	case workflow.WorkitemWrongTransaction:
		bad.status, text = http.StatusBadRequest, "The Transaction UID is missing or incorrect."
	case workflow.WorkitemFinal:
		if r.resource == resWorkitem {
			bad.status = http.StatusBadRequest
		}
	case workflow.WorkitemNotReady:
		bad.status = http.StatusConflict
		bad.remedy = "update the workitem first: what was performed, by which station, and when it began and ended (PS3.4 Table CC.2.5-3)"
	case workflow.WorkitemUnknown:
		return bad
	}
	return bad.with("Warning", warning(r, text))
}
