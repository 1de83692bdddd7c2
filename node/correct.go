package node

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/raft/catalog"
)

// correctionBytesMax bounds a request for a correction: more than its attributes may have.
const correctionBytesMax = 128 << 10

// CorrectionRequest asks for a correction. Patients are written ID or ID^^^ISSUER.
type CorrectionRequest struct {
	// Kind is "patient correct", "patient merge", "study correct", "study move", "series correct" or "series move".
	Kind    string `json:"kind"`
	Patient string `json:"patient,omitempty"`
	Study   string `json:"study,omitempty"`
	Series  string `json:"series,omitempty"`
	// To is the patient that it goes to, ToStudy the study; New allows one that is not there yet.
	To      string `json:"to,omitempty"`
	ToStudy string `json:"toStudy,omitempty"`
	New     bool   `json:"new,omitempty"`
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
	// Question is the one of quality control that it answered.
	Question  string     `json:"question,omitempty"`
	Why       string     `json:"why"`
	By        string     `json:"by"`
	At        time.Time  `json:"at"`
	UndoneBy  string     `json:"undoneBy,omitempty"`
	UndoneAt  *time.Time `json:"undoneAt,omitempty"`
	UndoneWhy string     `json:"undoneWhy,omitempty"`
	// Touched names the affected patients. It is set only in the answer to a new correction.
	Touched *dicomsvc.CorrectionEffect `json:"touched,omitempty"`
}

// Patient is what is known of a patient.
type Patient struct {
	Patient string            `json:"patient"`
	Studies []string          `json:"studies"`
	Values  map[string]string `json:"values,omitempty"`
	// Corrections are those that name the patient, or a study of his, undone ones included.
	Corrections []Correction `json:"corrections"`
}

// Question is one of quality control.
type Question struct {
	ID             string    `json:"id"`
	Kind           string    `json:"kind"`
	SOPInstanceUID string    `json:"sopInstanceUID"`
	Study          string    `json:"study"`
	Series         string    `json:"series"`
	ServedStudy    string    `json:"servedStudy,omitempty"`
	At             time.Time `json:"at"`
	// Differences are in the answer about one question.
	Differences []dicomsvc.Difference `json:"differences,omitempty"`
}

// Answer is what `qc resolve` sends.
type Answer struct {
	Answer dicomsvc.Answer `json:"answer"`
	Why    string          `json:"why"`
}

// correctionRoutes are the same on the admin socket and, for admins, over HTTP.
func (n *Node) correctionRoutes(mux *http.ServeMux, who func(*http.Request) dicomsvc.Principal) {
	route := func(pattern string, f func(*http.Request, dicomsvc.Principal) (any, error)) {
		mux.HandleFunc(pattern, answer(func(r *http.Request) (any, error) { return f(r, who(r)) }))
	}
	route("GET /v1/corrections", func(r *http.Request, p dicomsvc.Principal) (any, error) { return n.corrections(r.Context(), p) })
	route("POST /v1/corrections", n.adminCorrect)
	route("POST /v1/corrections/{number}/undo", n.adminUndo)
	route("GET /v1/patient", n.adminPatient)
	route("GET /v1/qc", func(r *http.Request, p dicomsvc.Principal) (any, error) {
		list, err := n.archive.Questions(r.Context(), p)
		questions := make([]Question, len(list))
		for i, item := range list {
			questions[i] = questionOf(item)
		}
		return questions, err
	})
	route("GET /v1/qc/{id}", n.adminQuestion)
	route("POST /v1/qc/{id}", n.adminSettle)
	route("DELETE /v1/qc/{id}", n.adminDiscard)
}

type principalKey struct{}

// guardedRoutes serves correctionRoutes and fetchRoutes under /admin/ to admins who ask over HTTP.
func (n *Node) guardedRoutes() http.Handler {
	mux := http.NewServeMux()
	who := func(r *http.Request) dicomsvc.Principal {
		p, _ := r.Context().Value(principalKey{}).(dicomsvc.Principal)
		return p
	}
	n.correctionRoutes(mux, who)
	n.fetchRoutes(mux, who)
	return n.servers.dicomweb.Guard(dicomsvc.ActionAdmin, func(w http.ResponseWriter, r *http.Request, p dicomsvc.Principal) {
		http.StripPrefix("/admin", mux).ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), principalKey{}, p)))
	})
}

func kindOf(word string) (catalog.CorrectionKind, error) {
	for k := catalog.CorrectPatient; k <= catalog.MoveSeries; k++ {
		if k.String() == word {
			return k, nil
		}
	}
	return 0, fmt.Errorf("%w: kind %.20q: want patient, study or series with correct, merge or move", ErrUsage, word)
}

func (n *Node) adminCorrect(r *http.Request, p dicomsvc.Principal) (any, error) {
	var req CorrectionRequest
	if err := readRequest(r, correctionBytesMax, &req); err != nil {
		return nil, err
	}
	d, err := req.decision()
	if err != nil {
		return nil, err
	}
	if err := n.awaitQuorum(r.Context()); err != nil {
		return nil, err
	}
	record, effect, err := dicomsvc.ApplyCorrection(r.Context(), n.archive, p, d)
	if err != nil {
		return nil, err
	}
	c := n.correction(record)
	c.Touched = &effect
	return c, nil
}

func (req CorrectionRequest) decision() (dicomsvc.Decision, error) {
	kind, err := kindOf(req.Kind)
	if err != nil {
		return dicomsvc.Decision{}, err
	}
	if strings.TrimSpace(req.Why) == "" {
		return dicomsvc.Decision{}, errNoReason
	}
	c := catalog.Correction{Kind: kind, Study: typedUID(req.Study), Series: typedUID(req.Series), ToUID: typedUID(req.ToStudy), Why: req.Why}
	if req.Patient != "" || kind == catalog.CorrectPatient || kind == catalog.MergePatient {
		c.Patient, err = typedPatient(req.Patient)
	}
	if err == nil && req.To != "" {
		c.To, err = typedPatient(req.To)
	}
	return dicomsvc.Decision{Correction: c, Values: req.Values, New: req.New}, err
}

func (n *Node) adminUndo(r *http.Request, p dicomsvc.Principal) (any, error) {
	var req Answer
	if err := readRequest(r, correctionBytesMax, &req); err != nil {
		return nil, err
	}
	number, err := strconv.ParseUint(parse.Trim(r.PathValue("number")), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%w: a correction has a number; osteon qc history lists them", ErrUsage)
	}
	if err := n.awaitQuorum(r.Context()); err != nil {
		return nil, err
	}
	record, err := n.archive.UndoCorrection(r.Context(), p, number, req.Why)
	if err != nil {
		return nil, err
	}
	return n.correction(record), nil
}

func (n *Node) corrections(ctx context.Context, p dicomsvc.Principal) ([]Correction, error) {
	records, err := n.archive.Corrections(ctx, p)
	list := make([]Correction, len(records))
	for i, r := range records {
		list[i] = n.correction(r)
	}
	return list, err
}

func (n *Node) correction(r *catalog.CorrectionRecord) Correction {
	c := Correction{
		Number: r.Number, Kind: r.Kind.String(), Patient: patientText(r.Patient), Study: r.Study, Series: r.Series, To: patientText(r.To), ToUID: r.ToUID,
		Values: valuesText(r.PatientAttributes, r.Attributes), Why: r.Why, By: n.byText(r.By), At: r.At,
	}
	if r.QC != 0 {
		c.Question = questionID(r.QC, r.Version)
	}
	if r.Undone() {
		c.UndoneBy, c.UndoneAt, c.UndoneWhy = n.byText(r.UndoneBy), &r.UndoneAt, r.UndoneWhy
	}
	return c
}

// byText says who decided, and at which node.
func (n *Node) byText(p dicomsvc.Principal) string {
	at := p.Node.String()
	for _, node := range n.nodeList() {
		if node.ID == p.Node {
			at = node.Name
		}
	}
	return strings.TrimSpace(p.Name + " at " + at)
}

func (n *Node) nodeList() []catalog.Node {
	list, err := n.cat.Nodes(context.Background())
	if err != nil {
		return nil // then its ID has to do
	}
	return list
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

func (n *Node) adminPatient(r *http.Request, p dicomsvc.Principal) (any, error) {
	key, err := typedPatient(r.URL.Query().Get("id"))
	if err != nil {
		return nil, err
	}
	text := patientText(key)
	report := Patient{Patient: text, Studies: []string{}, Corrections: []Correction{}}
	_, set, err := n.archive.Patient(r.Context(), p, key)
	if err != nil && !errors.Is(err, dicomsvc.ErrNotFound) {
		return nil, err
	}
	report.Values = valuesText(set)
	q := &dicomsvc.Query{Level: dicomsvc.LevelStudy, Keys: []dicomsvc.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{key.ID}}}}
	related := map[string]bool{}
	for m, err := range n.archive.Search(r.Context(), p, q) {
		if err != nil {
			return nil, err
		}
		if m.PatientKey == key {
			report.Studies = append(report.Studies, m.StudyInstanceUID)
			related[m.StudyInstanceUID] = true
		}
	}
	all, err := n.corrections(r.Context(), p)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if c.Patient == text || c.To == text || related[c.Study] || related[c.ToUID] {
			report.Corrections = append(report.Corrections, c)
		}
	}
	if len(report.Studies)+len(report.Corrections) == 0 {
		return nil, fmt.Errorf("patient: %w", ErrNotFound)
	}
	return report, nil
}

// questionID names a question on the command line: its kind and the beginning of the version that it is about.
func questionID(kind catalog.QCKind, v catalog.VersionID) string {
	return kind.String() + "-" + hex.EncodeToString(v[:8])
}

func questionOf(item catalog.QCItem) Question {
	return Question{
		ID: questionID(item.Kind, item.Version), Kind: item.Kind.String(), SOPInstanceUID: item.SOPInstanceUID, Study: item.StudyInstanceUID,
		Series: item.SeriesInstanceUID, ServedStudy: item.ServedStudy, At: item.At,
	}
}

func (n *Node) question(r *http.Request, p dicomsvc.Principal) (catalog.QCItem, error) {
	list, err := n.archive.Questions(r.Context(), p)
	if err != nil {
		return catalog.QCItem{}, err
	}
	for _, item := range list {
		if questionID(item.Kind, item.Version) == strings.ToLower(parse.Trim(r.PathValue("id"))) {
			return item, nil
		}
	}
	return catalog.QCItem{}, fmt.Errorf("%w: quality control asks no such question; osteon qc list", ErrNotFound)
}

func (n *Node) adminQuestion(r *http.Request, p dicomsvc.Principal) (any, error) {
	item, err := n.question(r, p)
	if err != nil {
		return nil, err
	}
	q := questionOf(item)
	q.Differences, err = n.archive.Differences(r.Context(), p, item)
	return q, err
}

func (n *Node) adminSettle(r *http.Request, p dicomsvc.Principal) (any, error) {
	var req Answer
	if err := readRequest(r, correctionBytesMax, &req); err != nil {
		return nil, err
	}
	item, err := n.question(r, p)
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(req.Why) == "" {
		return nil, fmt.Errorf("%w: say why", ErrUsage)
	}
	if err := n.awaitQuorum(r.Context()); err != nil {
		return nil, err
	}
	record, err := n.archive.Settle(r.Context(), p, item, req.Answer, req.Why)
	if err != nil {
		return nil, err
	}
	return n.correction(record), nil
}

func (n *Node) adminDiscard(r *http.Request, p dicomsvc.Principal) (any, error) {
	item, err := n.question(r, p)
	if err != nil {
		return nil, err
	}
	if err := n.awaitQuorum(r.Context()); err != nil {
		return nil, err
	}
	return questionOf(item), n.archive.Discard(r.Context(), p, item)
}

// Correct asks for a correction. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a *Admin) Correct(ctx context.Context, req CorrectionRequest) (c Correction, err error) {
	return c, a.call(ctx, "POST", "/v1/corrections", req, &c)
}

// UndoCorrection ends a correction.
func (a *Admin) UndoCorrection(ctx context.Context, number uint64, why string) (c Correction, err error) {
	return c, a.call(ctx, "POST", fmt.Sprintf("/v1/corrections/%d/undo", number), Answer{Why: why}, &c)
}

// Corrections lists all corrections, undone ones included.
func (a *Admin) Corrections(ctx context.Context) (list []Correction, err error) {
	return list, a.call(ctx, "GET", "/v1/corrections", nil, &list)
}

// Patient tells what is known of a patient, written ID or ID^^^ISSUER. ErrNotFound.
func (a *Admin) Patient(ctx context.Context, id string) (p Patient, err error) {
	return p, a.call(ctx, "GET", "/v1/patient?id="+url.QueryEscape(id), nil, &p)
}

// Questions lists what quality control asks.
func (a *Admin) Questions(ctx context.Context) (list []Question, err error) {
	return list, a.call(ctx, "GET", "/v1/qc", nil, &list)
}

// Question returns one question with what differs. ErrNotFound.
func (a *Admin) Question(ctx context.Context, id string) (q Question, err error) {
	return q, a.call(ctx, "GET", "/v1/qc/"+url.PathEscape(id), nil, &q)
}

// Settle answers a question.
func (a *Admin) Settle(ctx context.Context, id string, answer Answer) (c Correction, err error) {
	return c, a.call(ctx, "POST", "/v1/qc/"+url.PathEscape(id), answer, &c)
}

// Discard deletes the version that a question is about for good, and returns the question. ErrNotFound.
func (a *Admin) Discard(ctx context.Context, id string) (q Question, err error) {
	return q, a.call(ctx, "DELETE", "/v1/qc/"+url.PathEscape(id), nil, &q)
}
