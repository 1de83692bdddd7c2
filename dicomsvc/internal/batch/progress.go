package batch

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// Progress tells how far a batch has come. It names no patient.
type Progress struct {
	ID string `json:"id"`
	Task
	By string `json:"by"`
	// Own is set if the caller is the owner.
	Own     bool      `json:"own"`
	Created time.Time `json:"created"`
	// State is running, finished, cancelled, or ready for its owner to fetch the links or the ZIPs.
	State string `json:"state"`
	// Notice says why the batch was cancelled, or why its sends wait.
	Notice string `json:"notice,omitempty"`
	// Parts is the number of ZIPs in a download.
	Parts int `json:"parts,omitempty"`

	// The counts from Waiting to Erased add up to Total. An active study is in the outgoing queue, or
	// in a ZIP that has not ended. A partial study is done, but objects were held back.
	Total     int `json:"total"`
	Waiting   int `json:"waiting"`
	Active    int `json:"active"`
	Done      int `json:"done"`
	Partial   int `json:"partial"`
	Failed    int `json:"failed"`
	Cancelled int `json:"cancelled"`
	Erased    int `json:"erased"`
}

// Get returns the progress of a batch. Errors: ErrDenied, ErrNotFound.
func (s *Service) Get(ctx context.Context, p catalog.Principal, id string) (Progress, error) {
	h, err := s.find(ctx, p, id)
	if err != nil {
		return Progress{}, err
	}
	return s.progress(ctx, p, h)
}

// List returns the caller's running batches, and then the newest others. An admin gets everybody's.
func (s *Service) List(ctx context.Context, p catalog.Principal) ([]Progress, error) {
	if err := s.guard.Authorize(ctx, p, access.Query); err != nil {
		return nil, err
	}
	s.ring.TryCatchUp(ctx, cluster.CatchUpTimeout)
	list, resting := []Progress{}, 0
	for h, err := range heads.Scan(ctx, s.cfg.Catalog.Reader, indexHeads, indexHeads) {
		if err != nil || resting == listedMax {
			return list, err
		}
		if !s.manages(ctx, p, h) {
			continue
		}
		shown, err := s.progress(ctx, p, h)
		if err != nil {
			return nil, err
		}
		if list = append(list, shown); !h.Running {
			resting++
		}
	}
	return list, nil
}

func (s *Service) progress(ctx context.Context, p catalog.Principal, h *head) (Progress, error) {
	out := Progress{
		ID: h.id, Task: h.Task, By: h.By, Own: s.owns(ctx, p, h), Created: h.Created,
		Parts: len(h.Parts), Total: h.Total, Erased: h.Total,
	}
	r, err := s.cfg.Catalog.With(nil) // one state, so that no item is counted twice
	if err != nil {
		return out, err
	}
	defer r.Close()
	for state, n := range map[string]*int{
		waiting: &out.Waiting, active: &out.Active, done: &out.Done,
		partial: &out.Partial, failed: &out.Failed, cancelled: &out.Cancelled,
	} {
		if *n, err = r.CountWork(ctx, catalog.WorkBatch, itemIndex(h.id, state), studiesMax); err != nil {
			return out, err
		}
		out.Erased -= *n
	}
	if out.Erased > 0 { // a label may name the erased patient
		out.Add, out.Remove = slices.Repeat([]string{erasedLabel}, len(h.Add)), slices.Repeat([]string{erasedLabel}, len(h.Remove))
	}
	switch {
	case out.Waiting+out.Active+out.Cancelled == 0:
		out.State = "finished"
	case h.Cancelled != "":
		out.State, out.Notice = "cancelled", h.Cancelled
	case h.isCollected():
		out.State = "ready"
	default:
		out.State = "running"
		out.Notice, err = s.obstacle(ctx, h)
	}
	return out, err
}

// obstacle returns why the oldest send of a batch waits, or "".
func (s *Service) obstacle(ctx context.Context, h *head) (string, error) {
	list, err := s.itemsIn(ctx, h, active, 1)
	if len(list) == 0 {
		return "", err
	}
	e, err := s.sends.Get(ctx, list[0].Entry)
	if err != nil || !e.Waits() {
		return "", err
	}
	err = s.sends.Explain(ctx, &e)
	return e.Error, err
}

// A Problem is a study that failed, or of which objects were held back.
type Problem struct {
	// Number is the study's place in the batch, from 1.
	Number int    `json:"number"`
	Study  string `json:"study"`
	Failed bool   `json:"failed"`
	Reason string `json:"reason"`
	// These describe the study as it is now. They are empty if the caller cannot find it.
	PatientName string `json:"patient_name,omitempty"`
	PatientID   string `json:"patient_id,omitempty"`
	Date        string `json:"date,omitempty"`
	Description string `json:"description,omitempty"`
}

// Problems is a page of a batch's problems, the failures first.
type Problems struct {
	Problems []Problem `json:"problems"`
	More     bool      `json:"more"`
}

// Problems returns the problems of a batch after the first offset. Errors: ErrDenied, ErrNotFound.
func (s *Service) Problems(ctx context.Context, p catalog.Principal, id string, offset int) (page Problems, err error) {
	h, err := s.find(ctx, p, id)
	if err != nil {
		return page, err
	}
	c, err := s.guard.Begin(p, access.Query)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return page, err
	}
	page.Problems = []Problem{}
	for it, err := range items.Scan(ctx, s.cfg.Catalog.Reader, itemIndex(h.id, failed), itemIndex(h.id, partial)) {
		if page.More = len(page.Problems) == problemsMax; page.More || err != nil {
			return page, err
		}
		if offset--; offset >= 0 {
			continue
		}
		problem, err := s.describe(ctx, &c, it)
		if err != nil {
			return page, err
		}
		page.Problems = append(page.Problems, problem)
		c.Instances++
	}
	return page, nil
}

func (s *Service) describe(ctx context.Context, c *access.Call, it *item) (Problem, error) {
	out := Problem{Number: it.Number, Study: it.Study, Failed: it.State == failed, Reason: it.Problem}
	study, err := s.study(ctx, c.Who, access.Query, it.Study)
	if errors.Is(err, errNoStudy) {
		return out, nil
	} else if err != nil {
		return out, err
	}
	c.Show(ctx, it.Study, study.PatientKey)
	out.PatientName, out.PatientID = catalog.TraitsOf(study.PatientAttributes).Name, study.PatientKey.ID
	set, err := dicom.Decode(study.StudyAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err == nil {
		out.Date, out.Description = set.String(dicom.StudyDate), set.String(dicom.StudyDescription)
	}
	return out, err
}

// erasedLabel stands for each label of a batch of which a study was erased.
const erasedLabel = "(erased)"
