package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/remote"
)

const (
	// fetchTold is how often whoever has a study fetched hears how far it is.
	fetchTold = 500 * time.Millisecond
	// fetchRequestMax bounds a request, and an answer's line.
	fetchRequestMax = 64 << 10
)

// FindRequest asks what another archive has.
type FindRequest struct {
	// Keys have to match: KEYWORD=VALUE as in a C-FIND, several values joined by a backslash.
	Keys []string `json:"keys"`
	// Patients asks whose the studies are, too.
	Patients bool `json:"patients"`
}

// RemoteStudy is a study as another archive lists it; what that does not tell is empty.
type RemoteStudy struct {
	Study       string   `json:"study"`
	Date        string   `json:"date"`
	Modalities  []string `json:"modalities"`
	Accession   string   `json:"accession"`
	Series      int      `json:"series"`
	Instances   int      `json:"instances"`
	PatientID   string   `json:"patient_id,omitempty"`
	PatientName string   `json:"patient_name,omitempty"`
	// Here is how many instances this ring has of it.
	Here int `json:"here"`
}

// FetchRequest asks for a study of another archive.
type FetchRequest struct {
	Study string `json:"study"`
	// By is get or move; empty: whatever the other archive takes.
	By string `json:"by,omitempty"`
}

// fetchRoutes are the same on the admin socket and, for admins, over HTTP.
func (n *Node) fetchRoutes(mux *http.ServeMux, who func(*http.Request) dicomsvc.Principal) {
	mux.HandleFunc("POST /v1/ae/{title}/find", answerTo(fetchRequestMax, func(r *http.Request, req FindRequest) (any, error) {
		list := []RemoteStudy{}
		err := n.findAt(r.Context(), who(r), r.PathValue("title"), req, func(s RemoteStudy) { list = append(list, s) })
		return list, err
	}))
	mux.HandleFunc("POST /v1/ae/{title}/studies", func(w http.ResponseWriter, r *http.Request) { streamStudies(n, w, r, who(r)) })
	mux.HandleFunc("POST /v1/ae/{title}/fetch", func(w http.ResponseWriter, r *http.Request) { n.adminFetch(w, r, who(r)) })
}

func (n *Node) findAt(ctx context.Context, p dicomsvc.Principal, title string, req FindRequest, each func(RemoteStudy)) error {
	keys := new(dicom.Dataset)
	for _, tag := range []dicom.Tag{dicom.StudyInstanceUID, dicom.StudyDate, dicom.ModalitiesInStudy, dicom.AccessionNumber, dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances} {
		keys.SetStrings(tag)
	}
	if req.Patients {
		keys.SetStrings(dicom.PatientID)
		keys.SetStrings(dicom.PatientName)
	}
	for _, text := range req.Keys {
		tag, values, err := parseKey(text)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrUsage, err)
		}
		keys.SetStrings(tag, values...)
	}
	for found, err := range n.archive.FindAt(ctx, p, title, keys) {
		if err != nil {
			return err
		}
		study, err := n.remoteStudy(ctx, found)
		if err != nil {
			return err
		}
		if !req.Patients {
			study.PatientID, study.PatientName = "", ""
		}
		each(study)
	}
	return nil
}

// studiesLine is one line of the answer that lists the studies of another archive. The last line has
// End or Error, so a client can tell a complete answer from one that was broken off.
type studiesLine struct {
	Study    *RemoteStudy `json:"study,omitempty"`
	End      bool         `json:"end,omitempty"`
	Unproven []remote.Gap `json:"unproven,omitempty"`
	Error    string       `json:"error,omitempty"`
}

// streamStudies answers with a line of JSON for each study.
func streamStudies(n *Node, w http.ResponseWriter, r *http.Request, p dicomsvc.Principal) {
	var req FindRequest
	if err := readRequest(r, fetchRequestMax, &req); err != nil {
		writeAdminError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	sent := &started{ResponseWriter: w}
	out := json.NewEncoder(sent) // a client that went away ends the request
	err := n.findAt(r.Context(), p, r.PathValue("title"), req, func(s RemoteStudy) { out.Encode(studiesLine{Study: &s}) })
	var unproven *dicomsvc.UnprovenError
	switch {
	case err == nil:
		out.Encode(studiesLine{End: true})
	case errors.As(err, &unproven):
		out.Encode(studiesLine{End: true, Unproven: unproven.Gaps})
	case sent.yes:
		out.Encode(studiesLine{Error: err.Error()})
	default:
		writeAdminError(w, err)
	}
}

func (n *Node) remoteStudy(ctx context.Context, found *dicom.Dataset) (RemoteStudy, error) {
	s := RemoteStudy{
		Study: found.String(dicom.StudyInstanceUID), Date: found.String(dicom.StudyDate), Modalities: found.Strings(dicom.ModalitiesInStudy),
		Accession: found.String(dicom.AccessionNumber), PatientID: found.String(dicom.PatientID), PatientName: found.String(dicom.PatientName),
	}
	s.Series, _ = found.Int(dicom.NumberOfStudyRelatedSeries)
	s.Instances, _ = found.Int(dicom.NumberOfStudyRelatedInstances)
	known, err := n.archive.Study(ctx, s.Study)
	if errors.Is(err, dicomsvc.ErrNotFound) {
		return s, nil
	}
	if err == nil {
		s.Here = known.Instances
	}
	return s, err
}

// fetchLine is one line of the answer to a fetch: how far it is; the last is its end, or why there is none.
type fetchLine struct {
	dicomsvc.Fetched
	Error string `json:"error,omitempty"`
}

// adminFetch answers with a line of JSON now and then, so that whoever waits sees that it goes on.
func (n *Node) adminFetch(w http.ResponseWriter, r *http.Request, p dicomsvc.Principal) {
	var req FetchRequest
	err := readRequest(r, fetchRequestMax, &req)
	by, known := map[string]string{"": "", "get": dicomsvc.FetchByGet, "move": dicomsvc.FetchByMove}[req.By]
	if err == nil && !known {
		err = fmt.Errorf("%w: by %.20q: want get or move", ErrUsage, req.By)
	}
	if err != nil {
		writeAdminError(w, err)
		return
	}
	if uid, err := parse.UID(req.Study); err == nil { // Fetch refuses any other
		req.Study = uid
	}
	sent, told := &started{ResponseWriter: w}, n.env.Now()
	out := json.NewEncoder(sent)
	title := r.PathValue("title")
	result, err := n.archive.Fetch(r.Context(), dicomsvc.FetchRequest{
		Principal: p, AE: title, StudyInstanceUID: req.Study, By: by, Issuer: n.cfg.Issuer,
	}, func(f dicomsvc.Fetched) {
		if now := n.env.Now(); now.Sub(told) >= fetchTold {
			told = now
			out.Encode(f)                         // a client that went away ends the request
			http.NewResponseController(w).Flush() // where it can
		}
	})
	switch {
	case err == nil:
		n.env.Log.Info("study fetched", "ae", title, "by", result.By, "listed", result.Listed, "received", result.Received, "failed", len(result.Failed), "unproven", result.Unproven != "")
		out.Encode(result)
	case sent.yes:
		out.Encode(fetchLine{result, err.Error()})
	default:
		writeAdminError(w, err)
	}
}

// FindAt lists the studies that match at another archive. Errors: ErrUsage, ErrNotFound for an AE without an address.
// A list that may be incomplete is an error too: StudiesAt returns such a list.
func (a *Admin) FindAt(ctx context.Context, title string, req FindRequest) (list []RemoteStudy, err error) {
	return list, a.call(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/find", req, &list)
}

// StudiesAt lists the studies that match at another archive. The list is complete if there is neither
// an error nor a gap. Errors: as FindAt.
func (a *Admin) StudiesAt(ctx context.Context, title string, req FindRequest) (list []RemoteStudy, gaps []remote.Gap, err error) {
	response, err := a.open(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/studies", req)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	for lines := json.NewDecoder(response.Body); ; {
		var line studiesLine
		switch err := lines.Decode(&line); {
		case err != nil:
			return list, nil, fmt.Errorf("read the node's answer: %w", err)
		case line.Error != "":
			return list, nil, errors.New(line.Error)
		case line.End:
			return list, line.Unproven, nil
		case line.Study != nil:
			list = append(list, *line.Study)
		}
	}
}

// Fetch has the node bring what is missing of a study from another archive; progress is told how far it is. What could not be had of a study is in the result.
func (a *Admin) Fetch(ctx context.Context, title string, req FetchRequest, progress func(dicomsvc.Fetched)) (result dicomsvc.Fetched, err error) {
	response, err := a.open(ctx, "POST", "/v1/ae/"+url.PathEscape(title)+"/fetch", req)
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	for lines := json.NewDecoder(response.Body); ; {
		var line fetchLine
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			return result, nil
		case err != nil:
			return result, fmt.Errorf("read the node's answer: %w", err)
		case line.Error != "":
			return line.Fetched, errors.New(line.Error)
		}
		result = line.Fetched
		progress(result)
	}
}
