package admin

import (
	"cmp"
	"context"

	"osteon/node/internal/desk"
	"osteon/raft/catalog"
)

// The requests and results of the bulk work in quality control.
type (
	QuestionFilter   = desk.Filter
	BulkAnswer       = desk.Bulk
	IssuerAssignment = desk.Assignment
	BulkOutcome      = desk.Outcome
	Description      = desk.Description
	Left             = desk.Left
)

// QuestionsMax bounds the questions of a page and of a BulkAnswer.
const QuestionsMax = desk.PageMax

// A QuestionSearch asks for a page of the open questions.
type QuestionSearch struct {
	QuestionFilter
	// Limit is the size of the page, up to 500. The default is 50.
	Limit int `json:"limit,omitempty"`
	// After is empty, or Next of the page before.
	After string `json:"after,omitempty"`
}

// A QuestionPage has one question of the kind identity for each Patient ID. Patients in care come first,
// then the newest questions, and then the likely duplicates by their rank.
type QuestionPage struct {
	Questions []Question `json:"questions"`
	// Total counts the matches on all pages, without the likely duplicates. It is -1 for a limited role.
	Total int    `json:"total"`
	Next  string `json:"next,omitempty"`
}

func (h *correctionAPI) searchQuestions(c call, req QuestionSearch) (QuestionPage, error) {
	p, err := h.desk.Page(c.ctx, c.by, req.QuestionFilter, req.After, cmp.Or(req.Limit, 50))
	page := QuestionPage{Questions: []Question{}, Total: p.Total, Next: p.Next}
	for _, found := range p.Questions {
		q := questionOf(found.Item)
		if found.Item.Kind == 0 {
			q = doubtQuestion(found.Doubt)
		}
		q.At, q.InCare, q.Source, q.Site, q.Descriptions = found.At, found.InCare, found.Sender, found.Site, found.Descriptions
		q.Versions = found.Versions
		page.Questions = append(page.Questions, q)
	}
	return page, err
}

// bulk returns a handler for a decision of the desk, or for its dry run.
func bulk[T any](h *correctionAPI, decide func(*desk.Desk, context.Context, catalog.Principal, T, bool) (BulkOutcome, error), isDry bool) Handler {
	return answerTo(bulkBytesMax, func(c call, req T) (BulkOutcome, error) {
		if err := h.member.CheckQuorum(c.ctx); err != nil {
			return BulkOutcome{}, err
		}
		return decide(h.desk, c.ctx, c.by, req, isDry)
	})
}

// bulkBytesMax holds the IDs of a BulkAnswer.
const bulkBytesMax = 64 << 10

// SearchQuestions returns a page of the open questions. Errors: ErrUsage, ErrOlderNode.
func (a curationClient) SearchQuestions(ctx context.Context, req QuestionSearch) (p QuestionPage, err error) {
	return p, a.call(ctx, "POST", "/v1/search/questions", req, &p)
}

func dryRunOf(path string, isDry bool) string {
	if isDry {
		return "/v1/dry-run" + path
	}
	return "/v1" + path
}

// AnswerMany gives one answer to many questions, or only says what that would do. Errors: ErrUsage,
// ErrRing, ErrOlderNode.
func (a curationClient) AnswerMany(ctx context.Context, req BulkAnswer, isDry bool) (o BulkOutcome, err error) {
	return o, a.call(ctx, "POST", dryRunOf("/answers", isDry), req, &o)
}

// AssignIssuer gives some of a sender's earlier studies its issuer, or only counts them. Errors are those
// of AnswerMany.
func (a curationClient) AssignIssuer(ctx context.Context, req IssuerAssignment, isDry bool) (o BulkOutcome, err error) {
	return o, a.call(ctx, "POST", dryRunOf("/corrections/issuer", isDry), req, &o)
}
