package dispatch

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/status"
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

	// Of the study's Instances, the destination has Sent. The last attempt could not send Failed,
	// and the profile kept HeldBack inside.
	Instances int `json:"instances"`
	Sent      int `json:"sent"`
	Failed    int `json:"failed"`
	HeldBack  int `json:"held_back"`
	// Problems names the first objects that failed or were held back.
	Problems []Problem `json:"problems,omitempty"`
}

// A Problem is an object that was not sent.
type Problem struct {
	Instance string `json:"instance"`
	HeldBack bool   `json:"held_back,omitempty"`
	Reason   string `json:"reason"`
}

func (e *Entry) waits() bool { return e.State == Waiting || e.State == Sending }

// recordVersion is the version of a record's body.
const recordVersion = 1

// The shelves; see the package comment.
const (
	shelfQueued = "q "
	shelfFailed = "f "
	shelfDone   = "d "
	shelfPaused = "p "
)

// A record is the body of a work record. A pause has only its ID, destination, Tries, Error and Due,
// and the time of its first failure in Queued.
type record struct {
	Version int `json:"version"`
	Entry
	// Round counts the requests for this entry, and Turn the attempts that were begun.
	Round    int `json:"round,omitempty"`
	Turn     int `json:"turn,omitempty"`
	Refusals int `json:"refusals,omitempty"`
	// Has describes what the destination had after the last attempt.
	Has exchange.Holdings `json:"has,omitempty"`
	// Marks has a bit for each instance that was sent. It applies while List is the digest of the
	// study's instances.
	Marks []byte `json:"marks,omitempty"`
	List  []byte `json:"list,omitempty"`

	base uint64 // catalog.WorkRecord.Number; zero for a new record
}

func newRecord(item Item, by catalog.Principal, instances int) record {
	r := record{Entry: Entry{Item: item, Instances: instances}}
	if item.Route == "" {
		r.By = nameOf(by)
	}
	r.ID = digest(item.Study, item.Kind, item.To, item.Profile, item.Route, r.By)
	return r
}

func nameOf(p catalog.Principal) string {
	if p.Name == "" {
		return access.KindWord(p.Kind)
	}
	return access.KindWord(p.Kind) + " " + p.Name
}

func digest(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return hex.EncodeToString(sum[:digestChars/2])
}

const digestChars = 20

// destination identifies the queue of an item.
func (i Item) destination() string { return digest(i.Kind, i.To) }

func pauseKey(destination string) string { return "pause " + destination }

// requeue makes r wait until due, with all its attempts ahead of it.
func (r *record) requeue(due time.Time) {
	r.State, r.Due, r.Ended, r.Tries, r.Refusals = Waiting, due, time.Time{}, 0, 0
}

func (r *record) end(state State, now time.Time) { r.State, r.Ended, r.Due = state, now, time.Time{} }

func (r *record) index() string {
	switch {
	case r.waits():
		return fmt.Sprintf("%s%s %019d", shelfQueued, r.destination(), r.Due.UnixNano())
	case r.State == Failed:
		return fmt.Sprintf("%s%s %019d", shelfFailed, r.destination(), r.Ended.UnixNano())
	case r.State == "":
		return shelfPaused + r.destination()
	}
	return doneIndex(r.Ended)
}

func doneIndex(t time.Time) string {
	return fmt.Sprintf("%s%019d", shelfDone, math.MaxInt64-t.UnixNano())
}

// put returns the command that stores r. The node is part of the change's name, so that two nodes
// that make the same change do not both succeed.
func (q *Queue) put(r record) catalog.PutWork {
	r.Version = recordVersion
	body, _ := json.Marshal(r) // strings, numbers and times of this era cannot fail
	sum := sha256.Sum256(fmt.Appendf(nil, "%v %d %s", q.cfg.Ring.Self(), r.base, body))
	return catalog.PutWork{Kind: catalog.WorkSend, Key: r.ID, Base: r.base, Change: [16]byte(sum[:]), Index: r.index(), Body: body}
}

func (r *record) removal() catalog.PutWork {
	return catalog.WorkRecord{Kind: catalog.WorkSend, Key: r.ID, Number: r.base}.Removal()
}

func decodeRecord(w catalog.WorkRecord) (record, error) {
	r := record{base: w.Number}
	if err := json.Unmarshal(w.Body, &r); err != nil {
		return r, fmt.Errorf("read a record of the send queue: %w", err)
	}
	if r.Version != recordVersion {
		return r, fmt.Errorf("a record of the send queue has version %d; upgrade this node", r.Version)
	}
	return r, nil
}

// get returns the record with an ID. Its base is zero if there is none.
func (q *Queue) get(ctx context.Context, id string) (record, error) {
	w, err := q.cfg.Catalog.Work(ctx, catalog.WorkSend, id)
	if errors.Is(err, catalog.ErrNotFound) {
		return record{Entry: Entry{ID: id}}, nil
	}
	if err != nil {
		return record{}, err
	}
	return decodeRecord(w)
}

// each yields the records from the index low to the last whose index starts with prefix.
func (q *Queue) each(ctx context.Context, low, prefix string) iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		for w, err := range q.cfg.Catalog.WorkBetween(ctx, catalog.WorkSend, low, prefix) {
			var r record
			if err == nil {
				r, err = decodeRecord(w)
			}
			if !yield(r, err) || err != nil {
				return
			}
		}
	}
}

// first returns up to most records of each.
func (q *Queue) first(ctx context.Context, low, prefix string, most int) (list []record, err error) {
	for r, err := range q.each(ctx, low, prefix) {
		if err != nil {
			return nil, err
		}
		if list = append(list, r); len(list) == most {
			break
		}
	}
	return list, nil
}

// heads returns the first record of each destination on a shelf. It reads no others.
func (q *Queue) heads(ctx context.Context, shelf string) (heads []record, err error) {
	for low := shelf; ; {
		next, err := q.first(ctx, low, shelf, 1)
		if err != nil || len(next) == 0 {
			return heads, err
		}
		heads, low = append(heads, next[0]), shelf+next[0].destination()+"~"
	}
}

// errUnchanged lets the function of an update leave the record as it is.
var errUnchanged = errors.New("the record needs no change")

// update changes a record by compare-and-set. change may run several times.
func (q *Queue) update(ctx context.Context, id string, change func(*record) error) (record, error) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	for range racesMax {
		r, err := q.get(ctx, id)
		if err == nil {
			err = change(&r)
		}
		if err == nil {
			err = q.cfg.Ring.Propose(ctx, q.put(r))
		}
		if !errors.Is(err, catalog.ErrRaced) {
			return r, err
		}
		if err := q.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil {
			return r, err
		}
	}
	return record{}, fmt.Errorf("%w: the entry keeps changing", status.ErrResources)
}

// remove removes those of the records that have not changed since they were read.
func (q *Queue) remove(ctx context.Context, list ...record) error {
	var commands []catalog.Command
	for _, r := range list {
		commands = append(commands, r.removal())
	}
	if len(commands) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	results, index, err := q.cfg.Catalog.Do(ctx, q.cfg.Ring.AsNode(), commands...)
	if err != nil {
		return err
	}
	for _, result := range results {
		if err := result.Err(); err != nil && !errors.Is(err, catalog.ErrRaced) {
			return err
		}
	}
	return q.cfg.Catalog.WaitApplied(ctx, index)
}
