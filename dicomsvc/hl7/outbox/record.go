package outbox

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/raft/catalog"
)

// recordVersion is the version of a record's body.
const recordVersion = 1

// The shelves; see the package comment.
const (
	shelfCursor  = "c"
	shelfHeld    = "h"
	shelfQueued  = "q"
	shelfRefused = "r"
)

// A record is the body of a work record on any shelf.
type record struct {
	Version  int    `json:"version"`
	Receiver string `json:"receiver"` // receiver.id
	Kind     string `json:"kind"`
	// Number is the event's number in its feed, or the position of a cursor.
	Number uint64    `json:"number,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Study  string    `json:"study,omitempty"`
	// Step is the UID of a performed step, and Item the index of one of its scheduled steps.
	Step string `json:"step,omitempty"`
	Item int    `json:"item,omitempty"`

	// Refused and Reason describe the last refusal. Retries counts the requests to send it again.
	Refused time.Time `json:"refused,omitzero"`
	Reason  string    `json:"reason,omitempty"`
	Retries int       `json:"retries,omitempty"`

	key  string
	base uint64 // catalog.WorkRecord.Number; zero for a new record
}

func decodeRecord(w catalog.WorkRecord) (record, error) {
	r := record{key: w.Key, base: w.Number}
	if err := json.Unmarshal(w.Body, &r); err != nil {
		return r, fmt.Errorf("read a record of the HL7 queue: %w", err)
	}
	if r.Version != recordVersion {
		return r, fmt.Errorf("a record of the HL7 queue has version %d; upgrade this node", r.Version)
	}
	return r, nil
}

// eventKey is the key of an event, so that two nodes that queue it make one record.
func (r record) eventKey() string {
	return fmt.Sprintf("event %s %s %d %d", r.Receiver, r.Kind, r.Number, r.Item)
}

// controlID returns MSH-10. It stays the same when a message is repeated for want of an answer, so
// the receiver can recognise the repeat.
func (r record) controlID() string {
	sum := sha256.Sum256(fmt.Append(nil, r.eventKey(), r.At.UnixNano(), r.Retries))
	return strings.ToUpper(hex.EncodeToString(sum[:10]))
}

// put returns the command that stores r on a shelf.
func (r record) put(shelf string) catalog.Command {
	r.Version = recordVersion
	body, _ := json.Marshal(r) // strings, numbers and times of this era cannot fail
	at := r.At
	if shelf == shelfRefused {
		at = r.Refused
	}
	index := fmt.Sprintf("%s %s %s %020d %04d", shelf, r.Receiver, at.UTC().Format("20060102150405.000000000"), r.Number, r.Item)
	return r.change(index, body)
}

// remove returns the command that removes r.
func (r record) remove() catalog.Command { return r.change("", nil) }

func (r record) change(index string, body []byte) catalog.Command {
	sum := sha256.Sum256(fmt.Append(body[:len(body):len(body)], r.key, r.base, index))
	return catalog.PutWork{Kind: catalog.WorkOutbound, Key: r.key, Base: r.base, Change: [16]byte(sum[:]), Index: index, Body: body}
}

// get returns the record with a key. Its base is zero if there is none.
func (o *Outbox) get(ctx context.Context, key string) (record, error) {
	w, err := o.cfg.Catalog.Work(ctx, catalog.WorkOutbound, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return record{key: key}, nil
	}
	if err != nil {
		return record{}, err
	}
	return decodeRecord(w)
}

// list returns the first records of a receiver on a shelf. An empty receiver means all.
func (o *Outbox) list(ctx context.Context, shelf, receiver string, most int) (list []record, err error) {
	prefix := shelf + " " + receiver
	for w, err := range o.cfg.Catalog.WorkBetween(ctx, catalog.WorkOutbound, prefix, prefix) {
		if err != nil {
			return nil, err
		}
		r, err := decodeRecord(w)
		if err != nil {
			return nil, err
		}
		if list = append(list, r); len(list) == most {
			break
		}
	}
	return list, nil
}

var errNoQuorum = errors.New("this node cannot reach a quorum")

// catchUp makes sure that this node does not act on an old state of the queue.
func (o *Outbox) catchUp(ctx context.Context) error {
	if !o.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return errNoQuorum
	}
	return nil
}

// commit applies commands in order. Losing a race is no error: another node made the same change.
func (o *Outbox) commit(ctx context.Context, commands ...catalog.Command) error {
	if len(commands) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	results, index, err := o.cfg.Catalog.Do(ctx, o.cfg.Ring.AsNode(), commands...)
	if err != nil {
		return err
	}
	for _, result := range results {
		if err := result.Err(); err != nil && !errors.Is(err, catalog.ErrRaced) {
			return err
		}
	}
	return o.cfg.Catalog.WaitApplied(ctx, index)
}
