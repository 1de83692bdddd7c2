package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Trial asks for a dry run of a condition, or of a saved rule, on past studies.
type Trial struct {
	// When is the condition. Without it, Name selects the rule whose condition is tried.
	When string `json:"when,omitempty"`
	Name string `json:"name,omitempty"`
	// Date limits the studies to a day or a range, such as 20240101-20240131.
	Date string `json:"date,omitempty"`
	// Study limits the run to one study, and adds the values of its fields to the answer.
	Study string `json:"study,omitempty"`
	// Limit is the number of studies to look at, newest first. The default is TestDefault.
	Limit int `json:"limit,omitempty"`
	// Match gives the condition without CEL, in place of When.
	Match *Match `json:"match,omitempty"`
}

// A Report is the result of a dry run.
type Report struct {
	Tested  int `json:"tested"`
	Matched int `json:"matched"`
	Failed  int `json:"failed"`
	// More is set if the limit left older studies untested.
	More bool `json:"more"`
	// Studies lists those that matched or failed.
	Studies []Tried `json:"studies"`
	// Fields holds the values of the one study that the trial named, written as in CEL.
	Fields map[string]string `json:"fields,omitempty"`
	// When is the trial's Match in CEL.
	When string `json:"when,omitempty"`
}

// Tried is a study that a condition selected, or for which it failed.
type Tried struct {
	Study       string   `json:"study"`
	PatientID   string   `json:"patient_id"`
	Date        string   `json:"date"`
	Modalities  []string `json:"modalities"`
	Description string   `json:"description"`
	Error       string   `json:"error,omitempty"`
}

// Test evaluates a condition on stored studies, and sends nothing.
// Errors: status.ErrDenied, status.ErrMalformed, status.ErrNotFound.
func (s *Service) Test(ctx context.Context, by catalog.Principal, t Trial) (r Report, err error) {
	call, err := s.cfg.Guard.BeginForAll(by, access.Admin)
	call.Operation = "test route"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return r, err
	}
	if t.Match != nil {
		if t.When, err = t.Match.reconcile(t.When, ""); err != nil {
			return r, err
		}
	}
	isSaved := t.When == "" && t.Name != ""
	if isSaved {
		rule, err := s.rule(strings.ToLower(strings.TrimSpace(t.Name)))
		if err != nil {
			return r, err
		}
		t.When, call.Object = rule.When, rule.Name
	}
	condition, err := compile(t.When)
	if err == nil && !isSaved { // a saved route runs in spite of a mistake
		err = s.refuseMistake(ctx, t.When)
	}
	if err != nil {
		return r, err
	}
	uids, more, err := s.pastStudies(ctx, t)
	if err != nil {
		return r, err
	}
	r = Report{More: more, Studies: []Tried{}}
	if t.Match != nil {
		r.When = t.When
	}
	for _, uid := range uids {
		read := s.newWork
		if t.Study != "" { // for its fields
			read = s.readStudy
		}
		st, err := read(ctx, uid)
		if err != nil {
			return Report{}, err
		}
		if st == nil {
			continue
		}
		if listed := r.try(condition, uid, st); listed || t.Study != "" {
			call.Show(ctx, uid, st.patient)
		}
		if t.Study != "" {
			r.Fields = literals(st.fields)
		}
	}
	if t.Study != "" && r.Tested == 0 {
		return Report{}, kindError{errors.New("no study has that UID; osteon study list shows the studies"), status.ErrNotFound}
	}
	return r, nil
}

// try counts a study, and reports whether it was listed.
func (r *Report) try(c condition, uid string, st *study) bool {
	r.Tested++
	tried := Tried{
		Study: uid, PatientID: st.patient.ID, Date: st.fields["date"].(string),
		Modalities: st.fields["modalities"].([]string), Description: st.fields["description"].(string),
	}
	switch holds, err := c.holds(st.fields); {
	case err != nil:
		r.Failed, tried.Error = r.Failed+1, err.Error()
	case holds:
		r.Matched++
	default:
		return false
	}
	r.Studies = append(r.Studies, tried)
	return true
}

// pastStudies returns the UIDs of the studies that a trial asks for, newest first.
func (s *Service) pastStudies(ctx context.Context, t Trial) (uids []string, more bool, err error) {
	limit := cmp.Or(t.Limit, TestDefault)
	if limit < 0 || limit > TestMax {
		return nil, false, invalid("a dry run looks at 1 to %d studies; choose older ones by their date", TestMax)
	}
	if t.Study != "" {
		uid, err := parse.UID(t.Study)
		if err != nil {
			return nil, false, invalid("study: %v", err)
		}
		return []string{uid}, false, nil
	}
	query := &catalog.Query{Level: catalog.LevelStudy, Limit: limit + 1}
	if t.Date != "" {
		dates, err := parse.DateRange(t.Date)
		if err != nil {
			return nil, false, invalid("date: %v", err)
		}
		query.Keys = []catalog.Key{{Tag: dicom.StudyDate, VR: dicom.VROf(dicom.StudyDate), Values: []string{dates}}}
	}
	for m, err := range s.cfg.Catalog.Search(ctx, s.cfg.Ring.AsSystem(), query) {
		if err != nil {
			return nil, false, err
		}
		uids = append(uids, m.StudyInstanceUID)
	}
	return uids[:min(len(uids), limit)], len(uids) > limit, nil
}

// literals writes each value so that it can be pasted into a condition.
func literals(fields map[string]any) map[string]string {
	texts := map[string]string{}
	for name, value := range fields {
		switch value := value.(type) {
		case string:
			texts[name] = strconv.Quote(value)
		case []string:
			quoted := make([]string, len(value))
			for i, each := range value {
				quoted[i] = strconv.Quote(each)
			}
			texts[name] = "[" + strings.Join(quoted, ", ") + "]"
		default:
			texts[name] = fmt.Sprint(value)
		}
	}
	return texts
}
