package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/dicomsvc/workflow"
	"osteon/node/config"
	"osteon/node/internal/desk"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// CorrectionRequest asks for a correction. Patients are written ID or ID^^^ISSUER.
type CorrectionRequest struct {
	// Kind is "patient correct", "patient merge", "study correct", "study move", "series correct" or "series move".
	Kind    string `json:"kind"`
	Patient string `json:"patient,omitempty"`
	Study   string `json:"study,omitempty"`
	Series  string `json:"series,omitempty"`
	// Instance narrows the move or the correction of a series to one image.
	Instance string `json:"instance,omitempty"`
	// To is the patient that it goes to, ToStudy the study; New allows one that is not there yet.
	To      string `json:"to,omitempty"`
	ToStudy string `json:"toStudy,omitempty"`
	New     bool   `json:"new,omitempty"`
	// Alike makes a study move take along the other studies under its ID that have the same description.
	Alike bool `json:"alike,omitempty"`
	// Order makes "study correct" attach the study to the order with this accession number.
	Order string `json:"order,omitempty"`
	// Values are attributes by keyword.
	Values map[string]string `json:"values,omitempty"`
	Why    string            `json:"why"`
}

// Correction is a correction as lists show it.
type Correction struct {
	Number  uint64            `json:"number"`
	Kind    string            `json:"kind"`
	Patient string            `json:"patient,omitempty"`
	Study   string            `json:"study,omitempty"`
	Series  string            `json:"series,omitempty"`
	To      string            `json:"to,omitempty"`
	ToUID   string            `json:"toUID,omitempty"`
	Values  map[string]string `json:"values,omitempty"`
	// Image is set if the moved series holds the copy of one image.
	Image bool `json:"image,omitempty"`
	// Question is the one of quality control that it answered.
	Question  string     `json:"question,omitempty"`
	Why       string     `json:"why"`
	By        string     `json:"by"`
	At        time.Time  `json:"at"`
	UndoneBy  string     `json:"undoneBy,omitempty"`
	UndoneAt  *time.Time `json:"undoneAt,omitempty"`
	UndoneWhy string     `json:"undoneWhy,omitempty"`
	// Touched names the affected patients. It is set only in the answer to a new correction.
	Touched *curate.CorrectionEffect `json:"touched,omitempty"`
}

// Patient is what is known of a patient.
type Patient struct {
	Patient string            `json:"patient"`
	Studies []string          `json:"studies"`
	Values  map[string]string `json:"values,omitempty"`
	// Corrections are those that name the patient, or a study of his, undone ones included.
	Corrections []Correction `json:"corrections"`
	// Links are the other identities of the same person.
	Links []identity.Identity `json:"links,omitempty"`
}

// Question is one of quality control. The kinds "identity", "order" and "move" name a study and no
// instance. Their Differences have the study in Served, and the other person in Other.
type Question struct {
	ID             string    `json:"id"`
	Kind           string    `json:"kind"`
	SOPInstanceUID string    `json:"sopInstanceUID"`
	Study          string    `json:"study"`
	Series         string    `json:"series"`
	ServedStudy    string    `json:"servedStudy,omitempty"`
	At             time.Time `json:"at"`
	// Versions counts the versions of the kinds digest and place, which have one question for a study.
	// It is in a search, and in the answer about one question.
	Versions int `json:"versions,omitempty"`
	// Why gives the evidence on a study's patient in words. Like Differences, a list omits it.
	Why string `json:"why,omitempty"`
	// Differences are in the answer about one question.
	Differences []curate.Difference `json:"differences,omitempty"`
	// Answers come with Differences if the question is about whose images are. They are those that fit.
	Answers []curate.Outcome `json:"answers,omitempty"`
	// Consequences come with Differences if an answer can change a study.
	Consequences *curate.Consequences `json:"consequences,omitempty"`
	// Descriptions groups the studies under the Patient ID by what they say. It is in a search, and in the
	// answer about one question. For a question about an instance it describes only that study.
	Descriptions []Description `json:"descriptions,omitempty"`
	// InCare, Source and Site are only in a search. Source is the AE title that sent the study or the instance.
	InCare bool   `json:"inCare,omitempty"`
	Source string `json:"source,omitempty"`
	Site   string `json:"site,omitempty"`
	// Doubt is set if the question is about patients. It then names no instance, series or study.
	Doubt *Doubt `json:"doubt,omitempty"`
}

// Answer is what `qc resolve` sends.
type Answer struct {
	Answer curate.Answer `json:"answer"`
	Why    string        `json:"why"`
}

// correctionAPI serves corrections and the questions of quality control.
type correctionAPI struct {
	member *member.Member
	cat    *catalog.Catalog
	query  *query.Service
	curate *curate.Service
	trail  *trailAPI
	desk   *desk.Desk
	orders workflow.Orders
}

func kindOf(word string) (catalog.CorrectionKind, error) {
	for k := catalog.CorrectPatient; k <= catalog.MoveSeries; k++ {
		if k.String() == word {
			return k, nil
		}
	}
	return 0, fmt.Errorf("%w: kind %.20q: want a level and an action, such as patient merge or study move", config.ErrUsage, word)
}

func (h *correctionAPI) correct(c call, req CorrectionRequest) (Correction, error) {
	d, err := h.decision(c, req)
	if err != nil {
		return Correction{}, err
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return Correction{}, err
	}
	return h.apply(c, d)
}

func (h *correctionAPI) apply(c call, d curate.Decision) (Correction, error) {
	record, effect, err := h.curate.ApplyCorrection(c.ctx, c.by, d)
	if err != nil {
		return Correction{}, err
	}
	made := h.correction(record)
	made.Touched = &effect
	h.trail.addRecipients(c.ctx, effect.Consequences)
	return made, nil
}

func (h *correctionAPI) decision(caller call, req CorrectionRequest) (curate.Decision, error) {
	queries := h.query
	kind, err := kindOf(req.Kind)
	if err != nil {
		return curate.Decision{}, err
	}
	if strings.TrimSpace(req.Why) == "" {
		return curate.Decision{}, errNoReason
	}
	c := catalog.Correction{Kind: kind, Study: typedUID(req.Study), Series: typedUID(req.Series), ToUID: typedUID(req.ToStudy), Why: req.Why}
	if req.Patient != "" || kind == catalog.CorrectPatient || kind == catalog.MergePatient {
		c.Patient, err = exactPatient(caller, queries, req.Patient)
	}
	if err == nil && req.To != "" && req.New {
		c.To, err = onePatient(caller, queries, req.To)
	} else if err == nil && req.To != "" {
		c.To, err = exactPatient(caller, queries, req.To)
	}
	if err == nil && req.Order != "" {
		if kind != catalog.CorrectStudy || len(req.Values) > 0 {
			return curate.Decision{}, fmt.Errorf("%w: attach a whole study to an order, and set other attributes in a second step", config.ErrUsage)
		}
		if err = requireStudy(caller, queries.Reach(caller.by, access.Curate), c.Study); err == nil {
			req.Values, err = h.orders.Attachment(caller.ctx, caller.by, c.Study, parse.Trim(req.Order))
		}
	}
	return curate.Decision{Correction: c, Values: req.Values, New: req.New, Alike: req.Alike, Instance: cmp.Or(typedUID(req.Instance), req.Instance)}, err
}

func (h *correctionAPI) undo(c call, req Answer) (Correction, error) {
	number, err := strconv.ParseUint(parse.Trim(c.path("number")), 10, 64)
	if err != nil {
		return Correction{}, fmt.Errorf("%w: give the number of a correction; osteon qc history lists them", config.ErrUsage)
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return Correction{}, err
	}
	record, err := h.curate.UndoCorrection(c.ctx, c.by, number, req.Why)
	if err != nil {
		return Correction{}, err
	}
	return h.correction(record), nil
}

func (h *correctionAPI) correction(r *catalog.CorrectionRecord) Correction {
	return correctionOf(r, byTexts(h.cat))
}

func correctionOf(r *catalog.CorrectionRecord, by func(catalog.Principal) string) Correction {
	c := Correction{
		Number: r.Number, Kind: r.Kind.String(), Patient: patientText(r.Patient), Study: r.Study, Series: r.Series, To: patientText(r.To), ToUID: r.ToUID,
		Values: valuesText(r.PatientAttributes, r.Attributes), Why: r.Why, By: by(r.By), At: r.At, Image: r.Image,
	}
	if r.QC != 0 {
		c.Question = desk.IDOf(r.QC, r.Version)
	}
	if r.Undone() {
		c.UndoneBy, c.UndoneAt, c.UndoneWhy = by(r.UndoneBy), &r.UndoneAt, r.UndoneWhy
	}
	return c
}

// byText says who decided, and at which node.
func byText(cat *catalog.Catalog, p catalog.Principal) string { return byTexts(cat)(p) }

// byTexts is byText for many decisions.
func byTexts(cat *catalog.Catalog) func(catalog.Principal) string {
	nodes, _ := cat.Nodes(context.Background()) // without the list, the node's ID has to do
	return func(p catalog.Principal) string {
		at := p.Node.String()
		for _, node := range nodes {
			if node.ID == p.Node {
				at = node.Name
			}
		}
		return strings.TrimSpace(p.Name + " at " + at)
	}
}

func valuesText(sets ...[]byte) map[string]string {
	values := map[string]string{}
	for _, set := range sets {
		d, err := dicom.Decode(set, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			continue // it was checked when it was decided
		}
		for i := range d.Elements {
			if el := &d.Elements[i]; el.VR != dicom.SQ && el.Tag != dicom.SpecificCharacterSet {
				values[el.Tag.Keyword()] = strings.Join(d.Strings(el.Tag), `\`)
			}
		}
	}
	return values
}

// issuerMark stands between ID and issuer, as in HL7's CX: ID^^^ISSUER.
const issuerMark = "^^^"

func parsePatient(text string) catalog.PatientKey {
	id, issuer, _ := strings.Cut(text, issuerMark)
	return catalog.PatientKey{ID: id, Issuer: issuer}
}

func patientText(k catalog.PatientKey) string {
	if k.Issuer == "" {
		return k.ID
	}
	return k.ID + issuerMark + k.Issuer
}

func (h *correctionAPI) patient(c call) (Patient, error) {
	key, err := onePatient(c, h.query, c.query.Get("id"))
	if err != nil {
		return Patient{}, err
	}
	text := patientText(key)
	report := Patient{Patient: text, Studies: []string{}, Corrections: []Correction{}}
	_, set, err := h.curate.Patient(c.ctx, c.by, key)
	if err != nil && !errors.Is(err, status.ErrNotFound) {
		return Patient{}, err
	}
	report.Values = valuesText(set)
	q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{key.ID}}}}
	related := map[string]bool{}
	for m, err := range verdict.Into(c.verdict, h.query.Search(c.ctx, c.by, q)) {
		if err != nil {
			return Patient{}, err
		}
		if m.PatientKey == key {
			report.Studies = append(report.Studies, m.StudyInstanceUID)
			related[m.StudyInstanceUID] = true
		}
	}
	all, err := curate.Chronicle{Service: h.curate, Who: c.by}.Naming(c.ctx, key, report.Studies)
	if err != nil {
		return Patient{}, err
	}
	for _, made := range h.corrections(all) {
		if made.Patient == text || made.To == text || related[made.Study] || related[made.ToUID] {
			report.Corrections = append(report.Corrections, made)
		}
	}
	if len(report.Studies)+len(report.Corrections) == 0 {
		_, hint := exactPatient(c, h.query, c.query.Get("id"))
		return Patient{}, cmp.Or(hint, fmt.Errorf("%w: there is no such patient; see osteon patient list", config.ErrNotFound))
	}
	return report, nil
}

func questionOf(item catalog.QCItem) Question {
	return Question{
		ID: desk.IDOf(item.Kind, item.Version), Kind: item.Kind.String(), SOPInstanceUID: item.SOPInstanceUID, Study: item.StudyInstanceUID,
		Series: item.SeriesInstanceUID, ServedStudy: item.ServedStudy, At: item.At,
	}
}

func (h *correctionAPI) questions(c call) ([]Question, error) {
	list, err := h.curate.Questions(c.ctx, c.by)
	list = curate.FoldResends(list)
	questions := make([]Question, len(list))
	for i, item := range list {
		questions[i] = questionOf(item)
	}
	return questions, err
}

func (h *correctionAPI) find(c call) (desk.Question, error) {
	return h.desk.Find(c.ctx, c.by, strings.ToLower(parse.Trim(c.path("id"))))
}

func (h *correctionAPI) question(c call) (catalog.QCItem, error) {
	q, err := h.find(c)
	return q.Item, err
}

func (h *correctionAPI) showQuestion(c call) (Question, error) {
	found, err := h.find(c)
	if err != nil {
		return Question{}, err
	}
	item := found.Item
	q := questionOf(item)
	q.Descriptions = found.Descriptions
	if q.Consequences, err = h.curate.AnswerConsequences(c.ctx, c.by, item); err != nil {
		return Question{}, err
	}
	h.trail.addRecipients(c.ctx, q.Consequences)
	if !item.Kind.IsResend() {
		if q.Differences, err = h.curate.Differences(c.ctx, c.by, item); err == nil {
			q.Answers, err = curate.Outcomes(c.ctx, h.curate, c.by, item)
		}
		return q, err
	}
	resend, err := curate.ResendOf(c.ctx, h.curate, c.by, item)
	if q.Versions = resend.Versions(); err == nil {
		q.Differences, err = resend.Differences(c.ctx)
	}
	return q, err
}

func (h *correctionAPI) settle(c call, req Answer) (Correction, error) {
	item, err := h.question(c)
	if err != nil {
		return Correction{}, err
	}
	if strings.TrimSpace(req.Why) == "" {
		return Correction{}, fmt.Errorf("%w: a reason is required; say why the change is made", config.ErrUsage)
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return Correction{}, err
	}
	d, err := curate.DecisionFor(c.ctx, h.curate, c.by, item, req.Answer, req.Why)
	if err != nil {
		return Correction{}, err
	}
	made, err := h.apply(c, d)
	if !item.Kind.IsResend() || req.Answer != curate.AnswerServe {
		made.Touched = nil
	}
	return made, err
}

func (h *correctionAPI) discard(c call) (Question, error) {
	item, err := h.question(c)
	if err != nil {
		return Question{}, err
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return Question{}, err
	}
	if !item.Kind.IsResend() {
		return questionOf(item), h.curate.Discard(c.ctx, c.by, item)
	}
	resend, err := curate.ResendOf(c.ctx, h.curate, c.by, item)
	if err != nil {
		return Question{}, err
	}
	q := questionOf(item)
	q.Versions = resend.Versions()
	return q, resend.Discard(c.ctx)
}

// CorrectionPreview is the result of a dry run of a correction.
type CorrectionPreview struct {
	CorrectionRequest
	Touched curate.CorrectionEffect `json:"touched"`
}

func (h *correctionAPI) preview(c call, req CorrectionRequest) (CorrectionPreview, error) {
	d, err := h.decision(c, req)
	if err != nil {
		return CorrectionPreview{}, err
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return CorrectionPreview{}, err
	}
	effect, err := h.curate.PreviewCorrection(c.ctx, c.by, d)
	if err == nil {
		h.trail.addRecipients(c.ctx, effect.Consequences)
	}
	if req.Order != "" {
		req.Values = d.Values
	}
	return CorrectionPreview{CorrectionRequest: req, Touched: effect}, err
}
