package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/raft/catalog"
)

// worklistBytesMax bounds a worklist item on its way in, in base64.
const worklistBytesMax = 8 << 20

// workFileBytesMax bounds the file of one entry: in base64 and quotes it fills worklistBytesMax.
const workFileBytesMax = worklistBytesMax/4*3 - 6

// WorklistLine is one entry of the Modality Worklist in `worklist list`. It names no patient.
type WorklistLine struct {
	Study     string `json:"study"`
	Step      string `json:"step"`
	Start     string `json:"start"` // date and time as the worklist has them
	Modality  string `json:"modality"`
	Station   string `json:"station"` // Scheduled Station AE Title
	Accession string `json:"accession"`
	Status    string `json:"status"`
}

// PerformedLine is one entry of `mpps list`. It names no patient.
type PerformedLine struct {
	UID     string    `json:"uid"`
	Status  string    `json:"status"`
	Began   time.Time `json:"began"`
	Studies []string  `json:"studies"`
}

func (n *Node) workRoutes(mux *http.ServeMux) {
	n.worklistFetchRoutes(mux)
	mux.HandleFunc("GET /v1/worklist", answer(n.adminWorklist))
	mux.HandleFunc("POST /v1/worklist", answerTo(worklistBytesMax, n.adminAddWork))
	mux.HandleFunc("DELETE /v1/worklist/{study}/{step}", answer(func(r *http.Request) (any, error) {
		item := dicomsvc.WorklistItem{StudyInstanceUID: r.PathValue("study"), ScheduledProcedureStepID: r.PathValue("step")}
		return struct{}{}, n.archive.RemoveWorklistItem(r.Context(), n.admin(), item)
	}))
	mux.HandleFunc("GET /v1/mpps", answer(n.adminPerformed))
	mux.HandleFunc("GET /v1/mpps/{uid}", answer(func(r *http.Request) (any, error) {
		step, err := n.archive.Performed(r.Context(), n.admin(), r.PathValue("uid"))
		if err != nil {
			return nil, err
		}
		set, err := dicom.AppendJSON(nil, step.Attributes, nil)
		return json.RawMessage(set), err
	}))
}

// listMax reads the parameter limit of a listing.
func listMax(r *http.Request) (int, error) {
	text := r.URL.Query().Get("limit")
	if text == "" {
		return 100, nil
	}
	v, err := strconv.Atoi(text)
	if err != nil || v < 1 || v > studiesMax {
		return 0, fmt.Errorf("%w: limit %.20q: want 1 to %d", ErrUsage, text, studiesMax)
	}
	return v, nil
}

func (n *Node) adminWorklist(r *http.Request) (any, error) {
	limit, err := listMax(r)
	if err != nil {
		return nil, err
	}
	step := dicomsvc.Key{Tag: dicom.ScheduledProcedureStepSequence, VR: dicom.SQ}
	if date := r.URL.Query().Get("date"); date != "" {
		if date, err = parse.DateRange(date); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUsage, err)
		}
		step.Item = append(step.Item, dicomsvc.Key{Tag: dicom.ScheduledProcedureStepStartDate, VR: dicom.DA, Values: []string{date}})
	}
	if r.URL.Query().Get("all") != "" { // a key of status shows those that are done, too
		step.Item = append(step.Item, dicomsvc.Key{Tag: dicom.ScheduledProcedureStepStatus, VR: dicom.CS, Values: []string{"*"}})
	}
	lines := []WorklistLine{}
	for item, err := range n.archive.Worklist(r.Context(), n.admin(), []dicomsvc.Key{step}, dicomsvc.Extended{}) {
		if err != nil {
			return nil, err
		}
		if len(lines) == limit {
			break
		}
		lines = append(lines, worklistLine(item))
	}
	return lines, nil
}

func worklistLine(item *dicom.Dataset) WorklistLine {
	step := item.Get(dicom.ScheduledProcedureStepSequence).Items[0]
	return WorklistLine{
		Study: item.String(dicom.StudyInstanceUID), Step: step.String(dicom.ScheduledProcedureStepID),
		Start:    step.String(dicom.ScheduledProcedureStepStartDate) + " " + step.String(dicom.ScheduledProcedureStepStartTime),
		Modality: step.String(dicom.Modality), Station: step.String(dicom.ScheduledStationAETitle),
		Accession: item.String(dicom.AccessionNumber), Status: step.String(dicom.ScheduledProcedureStepStatus),
	}
}

func (n *Node) adminAddWork(r *http.Request, file []byte) (any, error) {
	set, err := parseWork(file)
	if err != nil && dicom.TextForm(file) == "" {
		err = fmt.Errorf("the file is neither DICOM nor DICOM JSON nor DICOM XML: %w", err)
	}
	if err == nil {
		err = dicomsvc.TidyWritten(set)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUsage, err)
	}
	item, _, err := n.archive.PutWorklistItem(r.Context(), n.admin(), set)
	var fault *dicomsvc.AttributeFault
	if errors.As(err, &fault) {
		return nil, fmt.Errorf("%w: %w", ErrUsage, err)
	}
	if err != nil {
		return nil, err
	}
	found, err := n.archive.WorklistItem(r.Context(), n.admin(), item)
	if err != nil {
		return nil, err
	}
	return worklistLine(found), nil
}

// parseWork reads a worklist item in any of its forms: a file as DCMTK's worklist files are, DICOM JSON, or Native DICOM XML.
func parseWork(file []byte) (*dicom.Dataset, error) {
	switch dicom.TextForm(file) {
	case "json":
		return dicomsvc.ParseWrittenJSON(file)
	case "xml":
		return dicom.ParseXML(file, dicom.Limits{})
	}
	_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	set, err := io.ReadAll(body)
	if err != nil {
		return nil, err
	}
	return dicom.Decode(set, syntax, dicom.Limits{})
}

func (n *Node) adminPerformed(r *http.Request) (any, error) {
	limit, err := listMax(r)
	if err != nil {
		return nil, err
	}
	steps, err := n.archive.PerformedSteps(r.Context(), n.admin(), limit)
	lines := []PerformedLine{}
	for _, s := range steps {
		lines = append(lines, PerformedLine{UID: s.SOPInstanceUID, Status: s.Status, Began: s.Began, Studies: s.StudyInstanceUIDs})
	}
	return lines, err
}

// Worklist lists up to limit entries of the Modality Worklist that are to be done; of one date or range of dates, if given
// (YYYYMMDD, YYYYMMDD-YYYYMMDD); with all, those that are done besides.
func (a *Admin) Worklist(ctx context.Context, limit int, date string, all bool) (list []WorklistLine, err error) {
	q := url.Values{"limit": {strconv.Itoa(limit)}}
	if date != "" {
		q.Set("date", date)
	}
	if all {
		q.Set("all", "1")
	}
	return list, a.call(ctx, "GET", "/v1/worklist?"+q.Encode(), nil, &list)
}

// AddWork adds an entry to the Modality Worklist, or takes the place of the one for the same step: a DICOM file, DICOM JSON or
// Native DICOM XML. Errors: ErrUsage, ErrRing.
func (a *Admin) AddWork(ctx context.Context, file []byte) (line WorklistLine, err error) {
	if len(file) > workFileBytesMax {
		return line, fmt.Errorf("%w: the entry has %d bytes; the limit is 6 MiB as a file, and %d bytes as a data set", ErrUsage, len(file), catalog.MaxWorkBytes)
	}
	return line, a.call(ctx, "POST", "/v1/worklist", file, &line)
}

// RemoveWork takes an entry off the Modality Worklist. Errors: ErrNotFound, ErrRing.
func (a *Admin) RemoveWork(ctx context.Context, study, step string) error {
	var none struct{}
	return a.call(ctx, "DELETE", "/v1/worklist/"+url.PathEscape(study)+"/"+url.PathEscape(step), nil, &none)
}

// PerformedSteps lists the up to limit Modality Performed Procedure Steps that began last.
func (a *Admin) PerformedSteps(ctx context.Context, limit int) (list []PerformedLine, err error) {
	return list, a.call(ctx, "GET", "/v1/mpps?limit="+strconv.Itoa(limit), nil, &list)
}

// PerformedStep returns a Modality Performed Procedure Step as DICOM JSON. Errors: ErrNotFound.
func (a *Admin) PerformedStep(ctx context.Context, uid string) (set json.RawMessage, err error) {
	return set, a.call(ctx, "GET", "/v1/mpps/"+url.PathEscape(uid), nil, &set)
}
