package route

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

const (
	shelfCursor = "c "
	shelfMark   = "m "
	shelfFault  = "f "
)

// A record is a cursor, a mark or a fault.
type record struct {
	Version int    `json:"version"`
	Rule    string `json:"rule"`
	// At is when the rule was turned on, or when the study became stable.
	At time.Time `json:"at"`

	// Change is the last entry of the feed that a cursor has passed.
	Change  uint64    `json:"change,omitempty"`
	Matched int64     `json:"matched,omitempty"`
	Last    time.Time `json:"last,omitzero"`

	Study   string `json:"study,omitempty"`
	Content string `json:"content,omitempty"` // of a mark: the hash of the instances' UIDs
	Why     string `json:"why,omitempty"`     // of a fault

	shelf string
	base  uint64 // the record's number in the catalog; 0 if it is not stored
}

func (r record) key() string { return r.shelf + r.Rule + " " + r.Study }

func indexTime(t time.Time) string { return t.UTC().Format("20060102150405") }

func (r record) put() catalog.PutWork {
	r.Version = formatVersion
	body, _ := json.Marshal(r) // strings, numbers and times of this era cannot fail
	index := r.shelf + r.Rule + " " + indexTime(r.At)
	if r.shelf == shelfMark {
		index = r.shelf + indexTime(r.At)
	}
	sum := sha256.Sum256(fmt.Append(nil, r.key(), r.base, string(body)))
	return catalog.PutWork{Kind: catalog.WorkRouted, Key: r.key(), Base: r.base, Change: [16]byte(sum[:]), Index: index, Body: body}
}

func (r record) remove() catalog.PutWork {
	return catalog.WorkRecord{Kind: catalog.WorkRouted, Key: r.key(), Number: r.base}.Removal()
}

func decodeRecord(w catalog.WorkRecord) (r record, err error) {
	if err := json.Unmarshal(w.Body, &r); err != nil {
		return r, fmt.Errorf("read a record of a route: %w", err)
	}
	if r.Version != formatVersion {
		return r, fmt.Errorf("a record of route %s has format version %d; upgrade this node", r.Rule, r.Version)
	}
	r.shelf, r.base = w.Key[:min(len(w.Key), len(shelfCursor))], w.Number
	return r, nil
}

// get returns a record. Its base is 0 if none is stored.
func (s *Service) get(ctx context.Context, shelf, rule, study string) (record, error) {
	r := record{shelf: shelf, Rule: rule, Study: study}
	w, err := s.cfg.Catalog.Work(ctx, catalog.WorkRouted, r.key())
	if errors.Is(err, catalog.ErrNotFound) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	return decodeRecord(w)
}

// records yields the records whose index starts with prefix, in the order of the index.
func (s *Service) records(ctx context.Context, prefix string) iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		for w, err := range s.cfg.Catalog.WorkBetween(ctx, catalog.WorkRouted, prefix, prefix) {
			var r record
			if err == nil {
				r, err = decodeRecord(w)
			}
			if !yield(r, err) {
				return
			}
		}
	}
}

// commit applies commands in order. It reports whether any of them lost a race.
func (s *Service) commit(ctx context.Context, by catalog.Principal, commands ...catalog.Command) (raced bool, err error) {
	if len(commands) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	results, index, err := s.cfg.Catalog.Do(ctx, by, commands...)
	if err != nil {
		return false, err
	}
	for _, result := range results {
		if err := result.Err(); errors.Is(err, catalog.ErrRaced) {
			raced = true
		} else if err != nil {
			return false, err
		}
	}
	return raced, s.cfg.Catalog.WaitApplied(ctx, index)
}

// sweep removes the marks and faults that are older than marksKept.
func (s *Service) sweep(ctx context.Context) error {
	var removals []catalog.Command
	for _, shelf := range []string{shelfMark, shelfFault} {
		for r, err := range s.records(ctx, shelf) {
			if err != nil {
				return err
			}
			if s.cfg.Now().Sub(r.At) > marksKept {
				removals = append(removals, r.remove())
			} else if shelf == shelfMark {
				break // marks are ordered by time
			}
		}
	}
	_, err := s.commit(ctx, s.cfg.Ring.AsNode(), removals...)
	return err
}

// Erasable implements identity.Holder. It returns the marks and faults of erased studies.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	for r, err := range s.records(ctx, "") {
		if err != nil {
			return nil, err
		}
		if erased.Studies[r.Study] {
			removals = append(removals, r.remove())
		}
	}
	return removals, nil
}
