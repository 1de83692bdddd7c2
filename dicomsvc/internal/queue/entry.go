package queue

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"time"

	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// The states of an entry.
const (
	Waiting   = "waiting"
	Sending   = "sending"
	Awaiting  = "committing" // it was sent, and waits for a later answer
	Sent      = "sent"
	Failed    = "failed"
	Cancelled = "cancelled"
)

// A Shelf starts the index of an entry; see the package comment.
type Shelf string

// The shelves.
const (
	ShelfQueued Shelf = "q "
	ShelfFailed Shelf = "f "
	ShelfDone   Shelf = "d "
	shelfPaused Shelf = "p "
)

// A Lane is the queue of one destination.
type Lane struct {
	Kind string `json:"kind,omitempty"`
	To   string `json:"to"`
}

func (l Lane) id() string {
	if l.Kind == HL7 { // the names of HL7 systems ignore case
		l.To = strings.ToLower(l.To)
	}
	return Digest(l.Kind, l.To)
}

// Is reports whether a name is that of the lane's destination.
func (l Lane) Is(name string) bool {
	return name == l.To || l.Kind == HL7 && strings.EqualFold(name, l.To)
}

// on starts the index of the lane's entries on a shelf. The catalog keeps a counter for this prefix.
func (l Lane) on(shelf Shelf) string { return string(shelf) + l.id() }
func (l Lane) pauseKey() string      { return "pause " + l.id() }

// An Entry is something for a destination. The pause of a lane is an Entry without a State. It has
// the time of its first failure in Queued.
type Entry struct {
	// Version is 3 with a Content, 2 for the kinds of edition 6 and for one series, and otherwise 1.
	Version int    `json:"version"`
	ID      string `json:"id"`
	Study   string `json:"study"`
	// Series narrows a user's send to one series. It needs edition 6.
	Series string `json:"series,omitempty"`
	// Content is what a user has chosen to send, unless that is the default. It needs edition 7.
	Content string `json:"content,omitempty"`
	Lane
	Profile string `json:"profile,omitempty"`
	Route   string `json:"route,omitempty"`
	// Change is the number of the event in its feed, and Part orders the entries of one event.
	Change uint64 `json:"change,omitempty"`
	Part   int    `json:"part,omitempty"`
	// By is the kind and the name of the user who asked. Entries of release 5f0cbb5 have no Owner.
	By    string       `json:"by,omitempty"`
	Owner record.Owner `json:"owner,omitempty"`
	// Holder is the study's patient when a user or a route asked. Mandate stands for that user's rights.
	Holder  *catalog.Holder `json:"holder,omitempty"`
	Mandate string          `json:"mandate,omitempty"`

	State  string    `json:"state"`
	Queued time.Time `json:"queued"`
	Due    time.Time `json:"due,omitzero"`
	Ended  time.Time `json:"ended,omitzero"`
	Tries  int       `json:"tries"`
	// Error says why the last attempt failed. Reason is the destination's own text, which may name
	// a patient.
	Error  string `json:"error,omitempty"`
	Reason string `json:"reason,omitempty"`

	Instances int       `json:"instances"`
	Sent      int       `json:"sent"`
	Failed    int       `json:"failed"`
	HeldBack  int       `json:"held_back"`
	Problems  []Problem `json:"problems,omitempty"`
	// Duplicates counts the objects among Sent that the destination had already. It needs edition 6.
	Duplicates int `json:"duplicates,omitempty"`

	// Round counts the requests for this entry, Turn the attempts that were begun, and Retries how
	// often a person has queued it again.
	Round    int `json:"round,omitempty"`
	Turn     int `json:"turn,omitempty"`
	Refusals int `json:"refusals,omitempty"`
	Retries  int `json:"retries,omitempty"`
	// Refused is the time of the first of the Refusals.
	Refused time.Time `json:"refused,omitzero"`
	// Again is set if the entry was queued again during the last attempt.
	Again bool `json:"again,omitempty"`
	// Corrected is set if a correction has queued the entry since it was last sent or cancelled, and
	// OnlyCorrected if nothing else has. Both need edition 8.
	Corrected     bool `json:"corrected,omitempty"`
	OnlyCorrected bool `json:"only_corrected,omitempty"`
	// Held is set once a route has delivered the whole study. Rejected marks the question whether a
	// route's receiver has followed a rejection. Such an entry sends nothing. Both need edition 8.
	Held     bool `json:"held,omitempty"`
	Rejected bool `json:"rejected,omitempty"`
	// A cancellation at Declined covers the instances that arrived after Newest, which is the last one
	// that the route had delivered. A correction leaves those out. Both need edition 8.
	Newest   time.Time `json:"newest,omitzero"`
	Declined time.Time `json:"declined,omitzero"`
	// Node is the node that began the last attempt of an ordered entry.
	Node []byte `json:"node,omitempty"`
	// Awaits lists the tokens of the answers that the destination still owes. Denied is the reason of
	// a negative answer that came during the attempt.
	Awaits []string `json:"awaits,omitempty"`
	Denied string   `json:"denied,omitempty"`

	// Has, Marks, List and Data belong to the sender.
	Has   []byte          `json:"has,omitempty"`
	Marks []byte          `json:"marks,omitempty"`
	List  []byte          `json:"list,omitempty"`
	Data  json.RawMessage `json:"data,omitempty"`

	// Restored marks an entry from a backup, or the pause of a lane that is on hold since a restore.
	Restored bool `json:"restored,omitempty"`
	// Asked marks a pause whose end the destination has named.
	Asked bool `json:"asked,omitempty"`
	// Local marks an entry whose destination is only in the configuration files of some nodes.
	Local bool `json:"local,omitempty"`
	// Gap marks a failed entry that stands for events which were never queued.
	Gap bool `json:"gap,omitempty"`

	base uint64 // the number of the record; zero for a new entry
}

// A Problem is an object that was not sent.
type Problem struct {
	Instance string `json:"instance"`
	HeldBack bool   `json:"held_back,omitempty"`
	Reason   string `json:"reason"`
}

// Digest returns an ID for some values.
func Digest(parts ...string) string {
	sum := sha256.Sum256([]byte(catalog.StableText("%q", parts)))
	return hex.EncodeToString(sum[:10])
}

// key returns the ID of a new entry. Two nodes that queue the same thing make one entry.
func (e *Entry) key() string {
	if policyOf(e.Kind).ordered || e.Gap {
		return Digest(e.id(), e.Study, fmt.Sprint(e.Change, e.Part, e.Queued.UnixNano()), string(e.Data))
	}
	if e.Rejected {
		return Digest(e.Study, e.To, e.Route, Rejection)
	}
	if e.Content != "" {
		return Digest(e.Study, e.Series, e.Kind, e.To, e.Profile, e.Route, e.By, e.Content)
	}
	if e.Series != "" {
		return Digest(e.Study, e.Series, e.Kind, e.To, e.Profile, e.Route, e.By)
	}
	return Digest(e.Study, e.Kind, e.To, e.Profile, e.Route, e.By)
}

// Waits reports whether an entry has yet to reach a final state.
func (e *Entry) Waits() bool { return e.State == Waiting || e.State == Sending || e.State == Awaiting }

// WasDelivered reports whether the destination got the whole study, as the study was at some time.
func (e *Entry) WasDelivered() bool { return e.Held || e.Sent > 0 && e.Sent == e.Instances }

// IsRefused reports whether an entry waits after a refusal.
func (e *Entry) IsRefused() bool {
	return e.Refusals > 0 && e.Error != "" && !IsRest(e.Error) && e.Waits()
}

// requeue makes e wait until due, with all its attempts ahead of it.
func (e *Entry) requeue(due time.Time) {
	e.State, e.Due, e.Ended, e.Tries, e.Refusals = Waiting, due, time.Time{}, 0, 0
}

// earliest returns the due time that keeps an entry's place. The time of its event may lie ahead.
func (e *Entry) earliest(now time.Time) time.Time {
	if e.Queued.After(now) {
		return now
	}
	return e.Queued
}

func (e *Entry) end(state string, now time.Time) {
	e.State, e.Ended, e.Due, e.Awaits = state, now, time.Time{}, nil
}

func (e *Entry) index() string {
	switch {
	case e.Waits() && policyOf(e.Kind).ordered:
		return fmt.Sprintf("%s %019d %020d %04d", e.on(ShelfQueued), e.Queued.UnixNano(), e.Change, e.Part)
	case e.Waits():
		return fmt.Sprintf("%s %019d", e.on(ShelfQueued), e.Due.UnixNano())
	case e.State == Failed:
		return fmt.Sprintf("%s %019d", e.on(ShelfFailed), e.Ended.UnixNano())
	case e.State == "":
		return e.on(shelfPaused)
	}
	return fmt.Sprintf("%s%019d", ShelfDone, math.MaxInt64-e.Ended.UnixNano())
}

// The further indexes of the table.
const (
	termAwaits  = "awaits "  // and a token
	termSince   = "since "   // and the lane and Queued of a waiting entry
	termRefused = "refused " // and the lane and Refused of a waiting entry
)

var entries = record.Register(record.Kind[Entry]{
	Number: catalog.WorkSend, Name: "queue entries",
	Rules: record.Rules{
		Identity: record.StaysWithPerson, Erasure: record.GoesWithStudies, OwnerLoss: record.EndsWithOwner,
		Expiry: record.Expires, Backup: record.Carried,
	},
	Decode: decode,
	Encode: func(e Entry) (record.Row, error) {
		if e.Version = 1; e.Content != "" {
			e.Version = 3
		} else if Subscribed(e.Kind) || e.Series != "" {
			e.Version = 2
		}
		return record.JSON(e.ID, e.base, e.index(), e)
	},
	Blank:    func(id string) Entry { return Entry{ID: id} },
	Envelope: envelope,
	Grant: func(e Entry, _ time.Time) string {
		if !e.Waits() && e.State != Failed {
			return ""
		}
		to := e.To
		if e.Kind == Webhook { // its URL may hold a secret
			to = "the route " + e.Route
		}
		return fmt.Sprintf("%s %s to %s, %s", cmp.Or(e.Kind, "send"), e.ID, to, e.State)
	},
	Needed: func(s record.Source, e Entry) (bool, error) {
		if e.State != "" {
			return false, nil
		}
		waiting, err := s.Catalog.CountWork(s.Context, catalog.WorkSend, e.on(ShelfQueued), 1)
		return waiting > 0 || e.Restored, err
	},
	End: func(e Entry, now time.Time) Entry {
		e.end(Cancelled, now)
		e.Error = "the user or token that asked for it was removed"
		return e
	},
})

func decode(w catalog.WorkRecord) (Entry, error) {
	e := Entry{base: w.Number}
	err := record.DecodeJSON(w, &e, &e.Version, 3)
	return e, err
}

func envelope(s record.Source, e Entry) (out record.Envelope, err error) {
	if out.Studies = []string{e.Study}; e.Holder != nil {
		out.Patients = []catalog.PatientKey{e.Holder.Patient}
	}
	out.Terms = e.clueTerms()
	switch kept := policyOf(e.Kind).failedKept; {
	case e.State == "":
		out.Expires = e.Due.Add(pauseMax)
	case e.Waits() && IsRest(e.Error): // its wait says nothing about the destination
	case e.Waits():
		out.Terms = append(out.Terms, fmt.Sprintf("%s%s %019d", termSince, e.id(), e.Queued.UnixNano()))
		if e.IsRefused() {
			out.Terms = append(out.Terms, fmt.Sprintf("%s%s %019d", termRefused, e.id(), max(e.Refused.Unix(), 0)))
		}
	case e.State != Failed:
		out.Expires = e.Ended.Add(doneKept)
		return out, nil
	case kept > 0:
		out.Expires = e.Ended.Add(kept)
	}
	for _, token := range e.Awaits {
		out.Terms = append(out.Terms, termAwaits+token)
	}
	out.Owner, err = e.OwnedBy(s)
	return out, err
}

// OwnedBy returns the owner of an entry, or "" if no user asked for it.
func (e *Entry) OwnedBy(s record.Source) (record.Owner, error) {
	if e.Owner != "" || e.By == "" {
		return e.Owner, nil
	}
	return s.OwnerAt(record.Caller(e.By), e.Queued)
}
