package dispatch

import (
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/queue"
	"osteon/raft/catalog"
)

// A State tells how far an entry has come.
type State string

// The states of an entry.
const (
	Waiting   State = "waiting"
	Sending   State = "sending"
	Sent      State = "sent" // except for the objects that were held back
	Failed    State = "failed"
	Cancelled State = "cancelled"
	// Committing is the state of a forwarded study that waits for its Storage Commitment report.
	Committing State = queue.Awaiting
)

// An Entry is a study in the queue.
type Entry struct {
	ID string `json:"id"`
	Item
	// By is the kind and the name of the user who asked. It is empty for a route.
	By     string    `json:"by,omitempty"`
	State  State     `json:"state"`
	Queued time.Time `json:"queued"`
	// Due is the earliest time of the next attempt, and Ended the time of the final state.
	Due   time.Time `json:"due,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	Tries int       `json:"tries"`
	// Error says why the last attempt failed.
	Error string `json:"error,omitempty"`
	// Partial is set while the destination has all that is here, and the entry waits for the rest of
	// the study. Error then says what is lacking.
	Partial bool `json:"partial,omitempty"`
	// OldCopy is set if the AE of a forwarded or routed study has not followed a correction or a rejection.
	OldCopy bool `json:"old_copy,omitempty"`

	// Of the study's Instances, the destination has Sent. The last attempt could not send Failed,
	// and the profile kept HeldBack inside.
	Instances int `json:"instances"`
	Sent      int `json:"sent"`
	Failed    int `json:"failed"`
	HeldBack  int `json:"held_back"`
	// Problems names the first objects that failed or were held back.
	Problems []Problem `json:"problems,omitempty"`
	// Duplicates counts the objects among Sent of which the destination kept its earlier copy.
	Duplicates int `json:"duplicates,omitempty"`
}

// A Problem is an object that was not sent.
type Problem struct {
	Instance string `json:"instance"`
	HeldBack bool   `json:"held_back,omitempty"`
	Reason   string `json:"reason"`
}

// shown returns an entry of the queue as callers see it.
func shown(e queue.Entry) Entry {
	out := Entry{
		ID: e.ID, Item: itemOf(e), By: e.By, State: State(e.State), Queued: e.Queued, Due: e.Due, Ended: e.Ended, Tries: e.Tries, Error: e.Error,
		Instances: e.Instances, Sent: e.Sent, Failed: e.Failed, HeldBack: e.HeldBack,
		Duplicates: e.Duplicates, Partial: e.AwaitsRest(), OldCopy: queue.IsOldCopy(e.Error),
	}
	for _, p := range e.Problems {
		out.Problems = append(out.Problems, Problem(p))
	}
	return out
}

func itemOf(e queue.Entry) Item {
	return Item{Study: e.Study, Series: e.Series, Content: access.Content(e.Content), Kind: e.Kind, To: e.To, Profile: e.Profile, Route: e.Route, Change: e.Change}
}

func nameOf(p catalog.Principal) string {
	if p.Name == "" {
		return access.KindWord(p.Kind)
	}
	return access.KindWord(p.Kind) + " " + p.Name
}
