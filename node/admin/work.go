package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/workflow"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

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

// workAPI serves the Modality Worklist and performed procedure steps.
type workAPI struct {
	member   *member.Member
	workflow *workflow.Service
}

func (h *workAPI) remove(c call) (none, error) {
	item := workflow.WorklistItem{StudyInstanceUID: c.path("study"), ScheduledProcedureStepID: c.path("step")}
	return none{}, h.workflow.RemoveWorklistItem(c.ctx, c.by, item)
}

// WorklistFinish says what takes an entry off the worklist.
type WorklistFinish struct {
	// By is "images" if the arrival of its images does that too, or else "mpps".
	By string `json:"by"`
}

func (h *workAPI) finish(call) (WorklistFinish, error) {
	needsMPPS, err := setting.NeedsMPPS.Get(h.member.Catalog())
	if needsMPPS || err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return WorklistFinish{"mpps"}, err
	}
	return WorklistFinish{"images"}, nil
}

func (h *workAPI) setFinish(c call, req WorklistFinish) (WorklistFinish, error) {
	switch req.By {
	case "images":
		return req, h.member.Do(c.ctx, c.by, setting.NeedsMPPS.Remove())
	case "mpps":
		return req, h.member.Do(c.ctx, c.by, setting.NeedsMPPS.Put(true))
	}
	return req, fmt.Errorf("%w: by %.20q: want images or mpps", config.ErrUsage, req.By)
}

// FinishWorklist sets what takes an entry off the worklist. If by is empty, it only returns that.
func (a aeClient) FinishWorklist(ctx context.Context, by string) (f WorklistFinish, err error) {
	if by == "" {
		return f, a.call(ctx, "GET", "/v1/worklist-finish", nil, &f)
	}
	return f, a.call(ctx, "PUT", "/v1/worklist-finish", WorklistFinish{by}, &f)
}

func (h *workAPI) performedStep(c call) (json.RawMessage, error) {
	step, err := h.workflow.Performed(c.ctx, c.by, c.path("uid"))
	if err != nil {
		return nil, err
	}
	return dicom.AppendJSON(nil, step.Attributes, nil)
}

// listMax reads the parameter limit of a listing.
func listMax(c call) (int, error) {
	text := c.query.Get("limit")
	if text == "" {
		return 100, nil
	}
	v, err := strconv.Atoi(text)
	if err != nil || v < 1 || v > studiesMax {
		return 0, fmt.Errorf("%w: limit %.20q: want 1 to %d", config.ErrUsage, text, studiesMax)
	}
	return v, nil
}

func (h *workAPI) list(c call) ([]WorklistLine, error) {
	limit, err := listMax(c)
	if err != nil {
		return nil, err
	}
	step := catalog.Key{Tag: dicom.ScheduledProcedureStepSequence, VR: dicom.SQ}
	if date := c.query.Get("date"); date != "" {
		if date, err = parse.DateRange(date); err != nil {
			return nil, fmt.Errorf("%w: %w", config.ErrUsage, err)
		}
		step.Item = append(step.Item, catalog.Key{Tag: dicom.ScheduledProcedureStepStartDate, VR: dicom.DA, Values: []string{date}})
	}
	if c.query.Get("all") != "" { // a key of status shows those that are done, too
		step.Item = append(step.Item, catalog.Key{Tag: dicom.ScheduledProcedureStepStatus, VR: dicom.CS, Values: []string{"*"}})
	}
	lines := []WorklistLine{}
	for item, err := range h.workflow.Worklist(c.ctx, c.by, []catalog.Key{step}, catalog.Extended{}) {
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

func (h *workAPI) add(c call, file []byte) (WorklistLine, error) {
	set, err := parseWork(file)
	if err != nil && dicom.TextForm(file) == "" {
		err = fmt.Errorf("the file is neither DICOM nor DICOM JSON nor DICOM XML: %w", err)
	}
	if err == nil {
		err = workflow.TidyWritten(set)
	}
	if err != nil {
		return WorklistLine{}, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	item, _, err := h.workflow.PutWorklistItem(c.ctx, c.by, set)
	var fault *workflow.AttributeFault
	if errors.As(err, &fault) {
		return WorklistLine{}, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	if err != nil {
		return WorklistLine{}, err
	}
	found, err := h.workflow.WorklistItem(c.ctx, c.by, item)
	if err != nil {
		return WorklistLine{}, err
	}
	return worklistLine(found), nil
}

// parseWork reads a worklist item in any of its forms: a file as DCMTK's worklist files are, DICOM JSON, or Native DICOM XML.
func parseWork(file []byte) (*dicom.Dataset, error) {
	switch dicom.TextForm(file) {
	case "json":
		return workflow.ParseWrittenJSON(file)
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

func (h *workAPI) performedSteps(c call) ([]PerformedLine, error) {
	limit, err := listMax(c)
	if err != nil {
		return nil, err
	}
	steps, err := h.workflow.PerformedSteps(c.ctx, c.by, limit)
	lines := []PerformedLine{}
	for _, s := range steps {
		lines = append(lines, PerformedLine{UID: s.SOPInstanceUID, Status: s.Status, Began: s.Began, Studies: s.StudyInstanceUIDs})
	}
	return lines, err
}
