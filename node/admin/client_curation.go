package admin

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"osteon/dicomsvc/curate"
)

// curationClient holds the calls about corrections, deletion and retention.
type curationClient struct{ conn }

// Correct asks for a correction. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a curationClient) Correct(ctx context.Context, req CorrectionRequest) (c Correction, err error) {
	return c, a.call(ctx, "POST", "/v1/corrections", req, &c)
}

// UndoCorrection ends a correction.
func (a curationClient) UndoCorrection(ctx context.Context, number uint64, why string) (c Correction, err error) {
	return c, a.call(ctx, "POST", fmt.Sprintf("/v1/corrections/%d/undo", number), Answer{Why: why}, &c)
}

// Corrections lists all corrections, undone ones included.
func (a curationClient) Corrections(ctx context.Context) (list []Correction, err error) {
	return list, a.call(ctx, "GET", "/v1/corrections", nil, &list)
}

// Patient tells what is known of a patient, written ID or ID^^^ISSUER. ErrNotFound.
func (a curationClient) Patient(ctx context.Context, id string) (p Patient, err error) {
	return p, a.call(ctx, "GET", "/v1/patient?id="+url.QueryEscape(id), nil, &p)
}

// Questions lists what quality control asks.
func (a curationClient) Questions(ctx context.Context) (list []Question, err error) {
	return list, a.call(ctx, "GET", "/v1/qc", nil, &list)
}

// Question returns one question with what differs. ErrNotFound.
func (a curationClient) Question(ctx context.Context, id string) (q Question, err error) {
	return q, a.call(ctx, "GET", "/v1/qc/"+url.PathEscape(id), nil, &q)
}

// Settle answers a question.
func (a curationClient) Settle(ctx context.Context, id string, answer Answer) (c Correction, err error) {
	return c, a.call(ctx, "POST", "/v1/qc/"+url.PathEscape(id), answer, &c)
}

// Discard deletes the version that a question is about for good, and returns the question. ErrNotFound.
func (a curationClient) Discard(ctx context.Context, id string) (q Question, err error) {
	return q, a.call(ctx, "DELETE", "/v1/qc/"+url.PathEscape(id), nil, &q)
}

func (a curationClient) remove(ctx context.Context, study, act string, r RemovalRequest, into any) error {
	return a.call(ctx, "POST", "/v1/studies/"+url.PathEscape(study)+"/"+act, r, into)
}

// Reject hides instances of a study. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a curationClient) Reject(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "reject", r, &struct{}{})
}

// Restore ends every rejection of instances of a study. Errors: as of Reject.
func (a curationClient) Restore(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "restore", r, &struct{}{})
}

// Delete removes instances of a study for good. Errors: as of Reject, and others while the study is held or not rejected.
func (a curationClient) Delete(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "delete", r, &struct{}{})
}

// Readmit takes in what was sent again after it had been deleted. Errors: as of Reject.
func (a curationClient) Readmit(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "readmit", r, &struct{}{})
}

// Hold keeps a study from being deleted, and returns the ID of the hold. Errors: as of Reject.
func (a curationClient) Hold(ctx context.Context, study string, r RemovalRequest) (id string, err error) {
	var h curate.Hold
	err = a.remove(ctx, study, "hold", r, &h)
	return h.ID, err
}

// Release ends holds on a study. Errors: ErrNotFound when there is none, ErrUsage, ErrRing.
func (a curationClient) Release(ctx context.Context, study string, r RemovalRequest) error {
	return a.remove(ctx, study, "release", r, &struct{}{})
}

// Safeguards returns what bounds deletions, and the requests that there are.
func (a curationClient) Safeguards(ctx context.Context) (s Safeguards, err error) {
	return s, a.call(ctx, "GET", "/v1/requests", nil, &s)
}

// Request records a request. Errors: ErrUsage, ErrRing, and others that say what stands against it.
func (a curationClient) Request(ctx context.Context, r Request) (s Safeguards, err error) {
	return s, a.call(ctx, "POST", "/v1/requests", r, &s)
}

// AnswerRequest approves or withdraws a request. Errors: ErrNotFound, and as of Request.
func (a curationClient) AnswerRequest(ctx context.Context, id string, answer RequestAnswer) (s Safeguards, err error) {
	return s, a.call(ctx, "POST", "/v1/requests/"+url.PathEscape(id), answer, &s)
}

// Freeze stops every deletion and erasure. Errors: ErrRing.
func (a curationClient) Freeze(ctx context.Context, why string) (s Safeguards, err error) {
	return s, a.call(ctx, "POST", "/v1/freeze", Request{Why: why}, &s)
}

// PatientStudies lists all studies of a patient, written ID or ID^^^ISSUER, hidden ones included. Errors: ErrNotFound.
func (a curationClient) PatientStudies(ctx context.Context, patient string) (uids []string, err error) {
	return uids, a.call(ctx, "GET", "/v1/patient/studies?id="+url.QueryEscape(patient), nil, &uids)
}

// Retention lists the retention rules.
func (a curationClient) Retention(ctx context.Context) (list []curate.RetentionRule, err error) {
	return list, a.call(ctx, "GET", "/v1/retention", nil, &list)
}

// SetRetention records a rule, in place of one of the same name. Errors: ErrUsage, ErrRing.
func (a curationClient) SetRetention(ctx context.Context, rule curate.RetentionRule) error {
	return a.call(ctx, "POST", "/v1/retention", rule, &rule)
}

// RemoveRetention removes a rule. Errors: ErrNotFound, ErrRing.
func (a curationClient) RemoveRetention(ctx context.Context, name string) error {
	var none struct{}
	return a.call(ctx, "DELETE", "/v1/retention/"+url.PathEscape(name), nil, &none)
}

// Expired lists up to 10,000 studies whose retention is over on a day, and that are still shown. Nothing is changed.
func (a curationClient) Expired(ctx context.Context, day time.Time) (list []curate.Expired, err error) {
	return list, a.call(ctx, "GET", "/v1/retention/due?at="+day.Format(time.DateOnly), nil, &list)
}

// ExpiredBy is Expired by other rules than the ring's.
func (a curationClient) ExpiredBy(ctx context.Context, rules []curate.RetentionRule, day time.Time) (list []curate.Expired, err error) {
	return list, a.call(ctx, "POST", "/v1/retention/due?at="+day.Format(time.DateOnly), rules, &list)
}

// PreviewCorrection checks a correction as Correct does, and changes nothing. Errors: those of
// Correct, and ErrOlderNode.
func (a curationClient) PreviewCorrection(ctx context.Context, req CorrectionRequest) (p CorrectionPreview, err error) {
	return p, a.call(ctx, "POST", "/v1/dry-run/corrections", req, &p)
}

// PreviewRetention checks a rule as SetRetention or Request does, counts its studies and changes
// nothing. Errors: those of SetRetention, and ErrOlderNode.
func (a curationClient) PreviewRetention(ctx context.Context, c RetentionChange) (e RetentionEffect, err error) {
	return e, a.call(ctx, "POST", "/v1/dry-run/retention", c, &e)
}

// CountRetention counts the studies of a rule for up to ten seconds. Errors: ErrOlderNode.
func (a curationClient) CountRetention(ctx context.Context, rule curate.RetentionRule) (e RetentionEffect, err error) {
	return e, a.call(ctx, "POST", "/v1/count/retention", rule, &e)
}
