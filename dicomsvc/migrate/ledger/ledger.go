// Package ledger stores the migrations of a ring: each job, and each study that its source has.
//
// Everything is a work record of the catalog, with a JSON body that names its version:
//
//	kind             key                 index
//	WorkMigration    job SOURCE          j
//	WorkMigration    progress SOURCE     p
//	WorkRemoteStudy  SOURCE\UID          STATE SOURCE\DATE, with the digits inverted
//	WorkRemoteIndex  FIELDn SOURCE\UID   FIELD VALUE\
//
// An AE title cannot contain a backslash. n numbers the values of a field from 0.
// The inverted date puts the newest study first. A copied study has no attributes and no index
// rows, so its record holds no patient data but the UID.
package ledger

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"osteon/dicomsvc/cluster"
	"osteon/raft/catalog"
)

// recordVersion is the version of every record's body.
const recordVersion = 1

// A Ledger reads and writes the records. It has no state of its own, and is safe for concurrent use.
type Ledger struct {
	reader  *catalog.Reader
	catalog *catalog.Catalog
	ring    *cluster.View
}

// New returns a Ledger. ring may be nil if the caller only reads.
func New(c *catalog.Catalog, ring *cluster.View) *Ledger {
	return &Ledger{reader: c.Reader, catalog: c, ring: ring}
}

// At returns a Ledger that only reads, and sees what r sees.
func At(r *catalog.Reader) *Ledger { return &Ledger{reader: r} }

type envelope[T any] struct {
	Version int `json:"version"`
	Record  T   `json:"record"`
}

func decode[T any](w catalog.WorkRecord) (T, error) {
	var e envelope[T]
	err := json.Unmarshal(w.Body, &e)
	switch {
	case e.Version > recordVersion:
		err = fmt.Errorf("a record of a migration has version %d; upgrade this node", e.Version)
	case err != nil:
		err = fmt.Errorf("read a record of a migration: %w", err)
	}
	return e.Record, err
}

// put returns the command that stores a record, unless it has changed since it had the number base.
func put(kind catalog.WorkKind, key, index string, base uint64, record any) catalog.PutWork {
	body, _ := json.Marshal(envelope[any]{recordVersion, record}) // the records cannot fail
	sum := sha256.Sum256(fmt.Append(body[:len(body):len(body)], key, base))
	return catalog.PutWork{Kind: kind, Key: key, Base: base, Change: [16]byte(sum[:]), Index: index, Body: body}
}

// get returns a record. Its number is zero if there is none.
func (l *Ledger) get(ctx context.Context, kind catalog.WorkKind, key string) (catalog.WorkRecord, error) {
	w, err := l.reader.Work(ctx, kind, key)
	if errors.Is(err, catalog.ErrNotFound) {
		return catalog.WorkRecord{Kind: kind, Key: key}, nil
	}
	return w, err
}

// commit applies changes in order, and waits for the local catalog. made tells which of them won
// their compare-and-set.
func (l *Ledger) commit(ctx context.Context, changes ...catalog.PutWork) (made []bool, err error) {
	if len(changes) == 0 {
		return nil, nil
	}
	commands := make([]catalog.Command, len(changes))
	for i, c := range changes {
		commands[i] = c
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	results, index, err := l.catalog.Do(ctx, l.ring.AsNode(), commands...)
	if err != nil {
		return nil, err
	}
	for _, r := range results {
		err := r.Err()
		if err != nil && !errors.Is(err, catalog.ErrRaced) {
			return nil, err
		}
		made = append(made, err == nil)
	}
	return made, l.catalog.WaitApplied(ctx, index)
}

// commitAll is commit for changes that must all be made. Its error then wraps catalog.ErrRaced.
func (l *Ledger) commitAll(ctx context.Context, changes ...catalog.PutWork) error {
	made, err := l.commit(ctx, changes...)
	for _, ok := range made {
		if !ok {
			return fmt.Errorf("change a migration: %w", catalog.ErrRaced)
		}
	}
	return err
}
