package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/parse"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// A LinkRequest links or unlinks two patients, each written ID or ID^^^ISSUER.
type LinkRequest struct {
	Patient string `json:"patient"`
	Other   string `json:"other"`
	Why     string `json:"why"`
}

// A LinkSearch asks for the identities of a patient, written ID or ID^^^ISSUER.
type LinkSearch struct {
	Patient string `json:"patient"`
}

// Links lists the identities of one person.
type Links struct {
	// Identities begins with the patient that was named, or the one that it was merged into.
	Identities []identity.Identity `json:"identities"`
	// Outcome is set after a link or an unlink: changed or unchanged.
	Outcome identity.Outcome `json:"outcome,omitempty"`
}

// A Doubt is the part of a question of quality control that is about patients, not images.
type Doubt struct {
	Patients []identity.Identity `json:"patients"`
	Why      string              `json:"why"`
	// Message is the ID of the HL7 message that raised the question.
	Message string            `json:"message,omitempty"`
	Answers []identity.Answer `json:"answers"`
	// Sure is set for likely duplicates that need no review.
	Sure bool `json:"sure,omitempty"`
}

// identityAPI serves patient links, and adds the doubts about patients to quality control.
type identityAPI struct {
	member     *member.Member
	identities *identity.Service
	fix        *correctionAPI
	guard      *access.Guard
	inbox      *inbox.Inbox
}

func (h *identityAPI) search(c call, req LinkSearch) (Links, error) {
	key, err := onePatient(c, h.fix.query, req.Patient)
	if err != nil {
		return Links{}, err
	}
	list, err := h.identities.Identities(c.ctx, c.by, key)
	return Links{Identities: append([]identity.Identity{}, list...)}, err
}

func (h *identityAPI) link(c call, req LinkRequest) (Links, error) {
	return h.change(c, req, h.identities.Link)
}

func (h *identityAPI) unlink(c call, req LinkRequest) (Links, error) {
	return h.change(c, req, h.identities.Unlink)
}

func (h *identityAPI) change(c call, req LinkRequest,
	apply func(context.Context, catalog.Principal, identity.Change) (identity.Outcome, error)) (links Links, err error) {
	change := identity.Change{Why: strings.TrimSpace(req.Why)}
	if change.Patient, err = onePatient(c, h.fix.query, req.Patient); err != nil {
		return links, err
	}
	if change.Other, err = onePatient(c, h.fix.query, req.Other); err != nil {
		return links, err
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return links, err
	}
	outcome, err := apply(c.ctx, c.by, change)
	if err != nil {
		return links, err
	}
	links, err = h.search(c, LinkSearch{req.Patient})
	links.Outcome = outcome
	return links, err
}

// patient adds the linked identities to the report on a patient.
func (h *identityAPI) patient(c call) (Patient, error) {
	report, err := h.fix.patient(c)
	if err != nil && !errors.Is(err, config.ErrNotFound) {
		return report, err
	}
	links, linksErr := h.search(c, LinkSearch{c.query.Get("id")})
	if len(links.Identities) < 2 {
		return report, cmp.Or(err, linksErr)
	}
	if own := links.Identities[0]; err != nil { // the patient has links, but no study yet
		name := patientText(catalog.PatientKey{ID: own.ID, Issuer: own.Issuer})
		report = Patient{Patient: name, Studies: []string{}, Corrections: []Correction{}}
	}
	report.Links = links.Identities[1:]
	return report, nil
}

func (h *identityAPI) questions(c call) ([]Question, error) {
	list, err := h.fix.questions(c)
	if err != nil {
		return nil, err
	}
	doubts, err := h.identities.Doubts(c.ctx, c.by)
	for _, d := range doubts {
		list = append(list, doubtQuestion(d))
	}
	slices.SortStableFunc(list, func(a, b Question) int { return a.At.Compare(b.At) })
	return list, err
}

func doubtQuestion(d identity.Doubt) Question {
	doubt := &Doubt{Patients: append([]identity.Identity{}, d.Identities...), Why: d.Why, Message: d.Message, Answers: d.Answers(), Sure: d.Sure}
	return Question{ID: d.ID, Kind: string(d.Kind), At: d.At, Doubt: doubt}
}

// imageQuestion matches the IDs that desk.IDOf makes.
var imageQuestion = regexp.MustCompile(`^(digest|place|patient|erased|identity|order|move)-[0-9a-f]*$`)

// doubtID returns the ID in the path, unless it is that of a question about an image.
func doubtID(c call) (id string, ok bool) {
	id = strings.ToLower(parse.Trim(c.path("id")))
	return id, strings.Contains(id, "-") && !imageQuestion.MatchString(id)
}

func (h *identityAPI) showQuestion(c call) (Question, error) {
	id, ok := doubtID(c)
	if !ok {
		q, err := h.fix.showQuestion(c)
		if err == nil && q.SOPInstanceUID == "" {
			var v identity.Verdict
			v, err = h.identities.Verdict(c.ctx, h.member.Catalog().Reader, q.Study)
			q.Why = v.Why
		}
		return q, err
	}
	d, err := h.identities.Doubt(c.ctx, c.by, id)
	return doubtQuestion(d), err
}

// settle answers a question. The answer to a doubt is no correction, so it has the number 0.
func (h *identityAPI) settle(c call, req Answer) (Correction, error) {
	id, ok := doubtID(c)
	if !ok {
		return h.fix.settle(c, req)
	}
	if strings.TrimSpace(req.Why) == "" {
		return Correction{}, errNoReason
	}
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return Correction{}, err
	}
	replay := identity.Answer(req.Answer) == identity.AnswerApply
	if replay && !h.guard.PermitsAll(c.by, access.Curate) {
		return Correction{}, access.ErrBeyondLimit
	}
	if identity.Answer(req.Answer) == identity.AnswerReject { // first, so that a failure leaves the question open
		d, err := h.identities.Doubt(c.ctx, c.by, id)
		if err == nil {
			err = curate.ObeyNotes(c.ctx, h.fix.curate, c.by, d)
		}
		if err != nil {
			return Correction{}, err
		}
	}
	d, err := h.identities.Settle(c.ctx, c.by, id, identity.Answer(req.Answer), req.Why)
	if err != nil {
		return Correction{}, err
	}
	if replay {
		if _, err := h.inbox.Replay(c.ctx, c.by, d.Message); err != nil {
			return Correction{}, fmt.Errorf("the answer is recorded, but the message was not applied; run osteon hl7 replay %s: %w", d.Message, err)
		}
	}
	return Correction{Kind: string(req.Answer), Question: id, Why: req.Why, By: byText(h.fix.cat, c.by), At: h.member.Env().Now().UTC()}, nil
}

func (h *identityAPI) discard(c call) (Question, error) {
	id, ok := doubtID(c)
	if !ok {
		return h.fix.discard(c)
	}
	if _, err := h.identities.Doubt(c.ctx, c.by, id); err != nil {
		return Question{}, err
	}
	return Question{}, fmt.Errorf("%w: this question has no image to discard; close it with osteon qc resolve %s keep", config.ErrUsage, id)
}

func (h *identityAPI) placeholders(c call) (catalog.Placeholders, error) {
	return h.identities.Placeholders(c.ctx, c.by)
}

func (h *identityAPI) setPlaceholders(c call, list catalog.Placeholders) (catalog.Placeholders, error) {
	return h.identities.SetPlaceholders(c.ctx, c.by, list)
}

// Placeholders returns the ring's own names and birth dates for unidentified patients.
func (a curationClient) Placeholders(ctx context.Context) (p catalog.Placeholders, err error) {
	return p, a.call(ctx, "GET", "/v1/patient/placeholders", nil, &p)
}

// SetPlaceholders replaces them. Errors: ErrUsage, ErrRing.
func (a curationClient) SetPlaceholders(ctx context.Context, typed catalog.Placeholders) (p catalog.Placeholders, err error) {
	return p, a.call(ctx, "PUT", "/v1/patient/placeholders", typed, &p)
}

// LinkPatients records that two identities are one person. Errors: ErrUsage, ErrRing.
func (a curationClient) LinkPatients(ctx context.Context, req LinkRequest) (l Links, err error) {
	return l, a.call(ctx, "POST", "/v1/patient/link", req, &l)
}

// UnlinkPatients records that two identities are different people. Errors: ErrUsage, ErrRing.
func (a curationClient) UnlinkPatients(ctx context.Context, req LinkRequest) (l Links, err error) {
	return l, a.call(ctx, "POST", "/v1/patient/unlink", req, &l)
}

// PatientLinks lists the identities of a patient, written ID or ID^^^ISSUER.
func (a curationClient) PatientLinks(ctx context.Context, patient string) (l Links, err error) {
	return l, a.call(ctx, "POST", "/v1/search/links", LinkSearch{patient}, &l)
}
