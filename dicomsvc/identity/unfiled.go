package identity

import (
	"context"
	"strings"

	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// These kinds ask about something that the ring has acknowledged and not filed. Its owner keeps it
// until it is filed or a person has answered.
const (
	FailedMessage Kind = "failed-message"
	WaitingReport Kind = "waiting-report"
	WaitingUpload Kind = "waiting-upload"
)

// An Unfiled names the question about one such thing.
type Unfiled struct {
	Catalog *catalog.Reader
	Kind    Kind
	// Key is the thing's ID, which says nothing about a patient.
	Key string
}

func (u Unfiled) id() string { return string(u.Kind) + "-" + u.Key }

func (u Unfiled) load(ctx context.Context) (doubtRecord, error) {
	r, err := doubts.Get(ctx, u.Catalog, u.id())
	if status.IsNotFound(err) {
		return doubtRecord{}, nil
	}
	return r, err
}

// State reports whether the question was asked, and returns its answer if it has one.
func (u Unfiled) State(ctx context.Context) (isAsked bool, _ Answer, _ error) {
	r, err := u.load(ctx)
	return r.number != 0, r.Answer, err
}

// Ask returns the change that opens the question, also if it had an answer. d needs Why and At.
func (u Unfiled) Ask(ctx context.Context, d Doubt) (record.Change, error) {
	was, err := u.load(ctx)
	d.ID, d.Kind, d.Patients = u.id(), u.Kind, d.Patients[:min(len(d.Patients), groupMax)]
	d.Why = strings.ToValidUTF8(d.Why[:min(len(d.Why), whyBytesMax)], "")
	return doubts.Put(doubtRecord{Version: recordVersion, Doubt: d, number: was.number}), err
}

// End returns the changes that remove the question, because the thing is filed or gone.
func (u Unfiled) End(ctx context.Context) ([]record.Change, error) {
	was, err := u.load(ctx)
	if was.number == 0 || err != nil {
		return nil, err
	}
	return []record.Change{doubts.Remove(was.ID, was.number)}, nil
}
