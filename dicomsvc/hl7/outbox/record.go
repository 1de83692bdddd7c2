package outbox

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	rec "osteon/dicomsvc/internal/record"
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

	key, shelf string
	base       uint64 // catalog.WorkRecord.Number; zero for a new record
}

var table = rec.Register(rec.Kind[record]{
	Number: catalog.WorkOutbound, Name: "events for HL7 receivers",
	Rules: rec.Rules{
		Identity: rec.FollowsStudy, Erasure: rec.GoesWithItsStudy, OwnerLoss: rec.NoOwner,
		Expiry: rec.Expires, Backup: rec.CarriedInPart,
	},
	Decode: decodeRecord, Encode: record.row,
	Blank: func(key string) record { return record{key: key} },
	Envelope: func(_ rec.Source, r record) (e rec.Envelope, _ error) {
		if e.Studies = []string{r.Study}; r.shelf == shelfRefused {
			e.Expires = r.Refused.Add(refusedKept)
		}
		return e, nil
	},
})

func decodeRecord(w catalog.WorkRecord) (record, error) {
	r := record{key: w.Key, base: w.Number}
	r.shelf, _, _ = strings.Cut(w.Index, " ")
	err := rec.DecodeJSON(w, &r, &r.Version, recordVersion)
	return r, err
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
func (r record) put(shelf string) rec.Change {
	r.Version, r.shelf = recordVersion, shelf
	return table.Put(r)
}

func (r record) row() (rec.Row, error) {
	at := r.At
	if r.shelf == shelfRefused {
		at = r.Refused
	}
	index := fmt.Sprintf("%s %s %s %020d %04d", r.shelf, r.Receiver, at.UTC().Format("20060102150405.000000000"), r.Number, r.Item)
	return rec.JSON(r.key, r.base, index, r)
}

// remove returns the command that removes r.
func (r record) remove() rec.Change { return table.Remove(r.key, r.base) }

// get returns the record with a key. Its base is zero if there is none.
func (o *Outbox) get(ctx context.Context, key string) (record, error) {
	return table.Load(ctx, o.cfg.Catalog.Reader, key)
}

// list returns the first records of a receiver on a shelf. An empty receiver means all.
func (o *Outbox) list(ctx context.Context, shelf, receiver string, most int) (list []record, err error) {
	prefix := shelf + " " + receiver
	return table.First(ctx, o.cfg.Catalog.Reader, prefix, prefix, most)
}

// catchUp makes sure that this node does not act on an old state of the queue.
func (o *Outbox) catchUp(ctx context.Context) error {
	if !o.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return job.ErrNoQuorum
	}
	return nil
}
