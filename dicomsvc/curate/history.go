package curate

import (
	"context"
	"strings"
	"time"

	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Selection chooses the corrections that match all of its fields that are set.
type Selection struct {
	// Sender is the name of the HL7 sender whose messages caused the corrections.
	Sender string `json:"sender,omitempty"`
	// User is the person or token that made them.
	User string `json:"user,omitempty"`
	// Table is the source of the migration whose ID tables made them.
	Table string `json:"table,omitempty"`
	// Batch is the name of the bulk answer that made them.
	Batch string `json:"batch,omitempty"`
	// Rule is the name of the device's rule that made them.
	Rule string `json:"rule,omitempty"`
	// Since is included and Until is not.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// TableReason returns the reason that each merge from a source's ID table carries.
func TableReason(source string) string { return "ID table of the migration from " + source }

func (f Selection) matches(r *catalog.CorrectionRecord) bool {
	return (f.Sender == "" || isFromSender(r, parse.Trim(f.Sender))) &&
		(f.User == "" || r.By.Kind != catalog.PrincipalSystem && r.By.Name == parse.Trim(f.User)) &&
		(f.Table == "" || r.Ahead && r.Why == TableReason(parse.Trim(f.Table))) &&
		(f.Rule == "" || r.IsAutomatic() && strings.EqualFold(r.Why, catalog.RuleReason+parse.Trim(f.Rule))) &&
		f.includesBatch(identity.BatchOf(r.Why)) && f.includes(r.At)
}

func (f Selection) includesBatch(batch string) bool {
	return f.Batch == "" || strings.EqualFold(batch, parse.Trim(f.Batch))
}

func (f Selection) includes(at time.Time) bool {
	return !at.Before(f.Since) && (f.Until.IsZero() || at.Before(f.Until))
}

func (f Selection) matchesLink(l identity.MadeLink) bool {
	return (f.Sender == "" || l.By == senderMark+parse.Trim(f.Sender)) && (f.User == "" || l.By == parse.Trim(f.User)) &&
		f.includesBatch(l.Batch) && f.includes(l.At)
}

// senderMark begins the name under which an HL7 sender acts.
const senderMark = "hl7:"

// isFromSender also finds the corrections that the ring made for studies that arrived after the
// message. Only their reason names the sender. A typed reason never counts, because it lacks Ahead.
func isFromSender(r *catalog.CorrectionRecord, sender string) bool {
	if name, ok := strings.CutPrefix(r.By.Name, senderMark); ok && r.By.Kind == catalog.PrincipalSystem {
		return name == sender
	}
	return r.Ahead && strings.HasPrefix(r.Why, "HL7 ") && strings.HasSuffix(r.Why, " from "+sender)
}

// History returns the selected corrections within the principal's limits, oldest first, including
// undone ones. The principal needs access.Curate. Errors: ErrDenied, ErrMalformed.
func (s *Service) History(ctx context.Context, p catalog.Principal, f Selection) ([]*catalog.CorrectionRecord, error) {
	var list []*catalog.CorrectionRecord
	for r, err := range (Chronicle{Service: s, Who: p}).Each(ctx, f, catalog.CorrectionRange{}) {
		if err != nil {
			return nil, err
		}
		list = append(list, r)
	}
	return list, nil
}

// badRequest is status.ErrMalformed without its text, which speaks of a DICOM object.
type badRequest struct{ error }

func (badRequest) Is(target error) bool { return target == status.ErrMalformed }
