package alert

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/raft/local"
)

const (
	// version is that of a stored ledger, and of a receiver that every release can serve.
	version = 1
	// versionServices is that of a receiver with OAuth, a key, a header or a named service.
	versionServices = 2
	// editionServices is the first edition in which every node can serve such a receiver.
	editionServices = 7
	// ledgerName is the ledger's name in the Store.
	ledgerName = "alert/ledger"
)

// A ledger holds the incidents by key, and the deliveries by the ID of their receiver.
type ledger struct {
	Version    int                 `json:"version"`
	Incidents  map[string]incident `json:"incidents"`
	Deliveries map[string]delivery `json:"deliveries"`
}

func newLedger() ledger { return ledger{version, map[string]incident{}, map[string]delivery{}} }

// An incident is a fault that has lasted. It stays in the ledger when it is over, so that a node
// with an old ledger cannot open it again.
type incident struct {
	// Revision counts the changes that receivers must learn of, also across a recurrence.
	Revision int `json:"revision"`
	// Parts are the unreachable nodes of an outage, or the severities of another fault. An incident
	// without parts is over.
	Parts []string `json:"parts,omitempty"`
	// Faults has the cause first, and then its consequences.
	Faults  []Fault   `json:"faults"`
	Began   time.Time `json:"began"`
	Changed time.Time `json:"changed"`
	// Ended is when the fault was first seen gone. Earlier releases leave it out.
	Ended time.Time `json:"ended,omitzero"`
	// Recent counts the changes in a row that came within flapWindow of each other.
	Recent int `json:"recent"`
	// Notified lists the IDs of the receivers that have this revision. See also deferredMark.
	Notified []string `json:"notified,omitempty"`
	// Worsened counts how often the incident gained a part while it was open. It is never reset, so
	// that a paging service is always told to close all of its keys.
	Worsened int `json:"worsened,omitempty"`
}

func (in incident) isOpen() bool { return len(in.Parts) > 0 }
func (in incident) flaps() bool  { return in.Recent > flapChanges }

func (in incident) sameChange(other incident) bool {
	return in.Revision == other.Revision && in.Changed.Equal(other.Changed)
}

// A delivery is the result of the last attempts for a receiver.
type delivery struct {
	// Sends counts the delivered messages, and Failures the failed attempts since the last one.
	Sends    int       `json:"sends"`
	Failures int       `json:"failures,omitempty"`
	Sent     time.Time `json:"sent,omitzero"`
	Tried    time.Time `json:"tried"`
	outcome
	// Summarized is the time of the last daily summary.
	Summarized time.Time `json:"summarized,omitzero"`
	// SummaryDeferred holds the recipients that still lack that summary.
	SummaryDeferred recipients `json:"summary_deferred,omitempty"`
}

// later returns the later of two copies of an incident. If two sides of a partition have made the
// same revision, it returns the one that more receivers have.
func later(a, b incident) incident {
	a.Worsened = max(a.Worsened, b.Worsened)
	b.Worsened = a.Worsened
	if a.sameChange(b) {
		b.Notified, b.Ended = union(a.Notified, b.Notified), cmp.Or(b.Ended, a.Ended)
		return b
	}
	if cmp.Or(a.Revision-b.Revision, len(a.Notified)-len(b.Notified),
		len(b.Parts)-len(a.Parts), a.Changed.Compare(b.Changed)) < 0 {
		a, b = b, a
	}
	// A node that had missed some revisions may have had the last word with the receivers.
	if len(b.Notified) > 0 && b.Changed.After(a.Changed) && a.isOpen() != b.isOpen() {
		b.Revision = a.Revision + 1
		return b
	}
	return a
}

// merge keeps the later of each entry.
func (l *ledger) merge(other ledger) {
	for key, theirs := range other.Incidents {
		if theirs.Revision > 0 && len(theirs.Faults) > 0 {
			l.Incidents[key] = later(l.Incidents[key], theirs)
		}
	}
	for id, theirs := range other.Deliveries {
		ours := l.Deliveries[id]
		if cmp.Or(theirs.Sends-ours.Sends, theirs.Failures-ours.Failures,
			theirs.Sent.Compare(ours.Sent)) > 0 {
			l.Deliveries[id] = theirs
		}
	}
	l.prune()
}

// prune drops the oldest entries beyond the limits, but no open incident.
func (l *ledger) prune() {
	over := slices.DeleteFunc(slices.Sorted(maps.Keys(l.Incidents)),
		func(key string) bool { return l.Incidents[key].isOpen() })
	slices.SortStableFunc(over, func(a, b string) int {
		return l.Incidents[b].Changed.Compare(l.Incidents[a].Changed)
	})
	for _, key := range over[min(len(over), incidentsMax):] {
		delete(l.Incidents, key)
	}
	ids := slices.Sorted(maps.Keys(l.Deliveries))
	slices.SortStableFunc(ids, func(a, b string) int {
		return l.Deliveries[b].Tried.Compare(l.Deliveries[a].Tried)
	})
	for _, id := range ids[min(len(ids), 2*receiversMax):] {
		delete(l.Deliveries, id)
	}
}

// open returns the open incidents in a new map.
func (l *ledger) open() map[string]incident {
	open := maps.Clone(l.Incidents)
	maps.DeleteFunc(open, func(_ string, in incident) bool { return !in.isOpen() })
	return open
}

// note records an attempt to deliver a message.
func (l *ledger) note(r record, m *message, o outcome) {
	d := l.Deliveries[r.ID]
	defer func() { l.Deliveries[r.ID] = d }()
	if m.Only == 0 {
		d.Refused = 0
	}
	if d.Tried, d.Error = m.Time, o.Error; d.Refused != 0 { // a retry has left them out
		d.Error = oneLine("the mail server refused " + list(d.Refused.of(r)) + "; correct or remove them. " + o.Error)
	}
	d.Refused |= o.Refused
	if d.Failures++; o.Via != "" {
		d.Sends, d.Failures, d.Sent, d.Via = d.Sends+1, 0, m.Time, o.Via
	} else if m.Only == 0 {
		d.Refused = 0 // the whole message is tried again
		return
	}
	marks, left := []string{r.ID}, o.left(m)
	if left != m.Only {
		marks = append(marks, deferredMark(r.ID, left))
	}
	if m.Type == typeSummary {
		if d.SummaryDeferred = left; m.Only == 0 {
			d.Summarized = m.Time
		}
	}
	for key, sent := range m.announces {
		if in := l.Incidents[key]; in.sameChange(sent) {
			in.Notified = union(in.Notified, marks)
			l.Incidents[key] = in
		}
	}
}

// union returns a new, sorted list without duplicates.
func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// A Store keeps small values on the node's disk, encrypted. Get may return local.ErrNotFound.
type Store interface {
	Get(name string) ([]byte, error)
	Put(name string, value []byte) error
}

// A replica is this node's copy of the ledger.
type replica struct {
	store Store

	mu sync.Mutex

	ledger ledger

	saving sync.Mutex // held over the write, so that an older ledger cannot overtake a newer one

	saved []byte
}

func openReplica(store Store, log *slog.Logger) *replica {
	r := &replica{store: store, ledger: newLedger()}
	stored, err := store.Get(ledgerName)
	if err == nil {
		err = r.merge(stored)
	}
	if err != nil && !errors.Is(err, local.ErrNotFound) {
		log.Warn("record of sent alerts not read; some alerts may be sent again", "err", err)
	}
	r.saved = r.encode()
	return r
}

func (r *replica) with(f func(*ledger)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.ledger)
}

func (r *replica) encode() (encoded []byte) {
	r.with(func(l *ledger) { encoded, _ = json.Marshal(l) }) // strings, numbers and valid times
	return encoded
}

func (r *replica) merge(encoded []byte) error {
	var other ledger
	if json.Unmarshal(encoded, &other) != nil || other.Version != version {
		return errors.New("this release cannot read the record of sent alerts; upgrade this node")
	}
	r.with(func(l *ledger) { l.merge(other) })
	return nil
}

// save writes the ledger if it has changed. It does not wait behind a write on a stalled disk; the
// next round saves again.
func (r *replica) save() error {
	if !r.saving.TryLock() {
		return nil
	}
	defer r.saving.Unlock()
	encoded := r.encode()
	if bytes.Equal(encoded, r.saved) {
		return nil
	}
	err := r.store.Put(ledgerName, encoded)
	if err == nil {
		r.saved = encoded
	}
	return err
}
