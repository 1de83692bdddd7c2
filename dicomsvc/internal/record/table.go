package record

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Table reads and changes the records of one kind. It has no state.
type Table[T any] struct {
	kind *Declared
	read func(catalog.WorkRecord) (T, error) // kind.Decode without an allocation
}

// A Row is an encoded value.
type Row struct {
	Key string
	// Base is the number of the record that the row replaces, or zero for a new record.
	Base uint64
	// Index orders the records for Scan.
	Index string
	// An empty Body removes the record.
	Body []byte
	// Events join the feed of work events if the row is stored.
	Events [][]byte
}

// ErrUnchanged lets the function of an Update leave the record as it is.
var ErrUnchanged = errors.New("the record needs no change")

// Get returns a value. The error wraps catalog.ErrNotFound if the key has no record.
func (t Table[T]) Get(ctx context.Context, c *catalog.Reader, key string) (T, error) {
	w, err := c.Record(ctx, t.kind.Number, key)
	if err == nil && w.Number == 0 {
		err = fmt.Errorf("%s: %w", t.kind.Name, catalog.ErrNotFound)
	}
	return t.decode(w, err)
}

// Load is Get, but returns the kind's blank value if the key has no record.
func (t Table[T]) Load(ctx context.Context, c *catalog.Reader, key string) (T, error) {
	w, err := c.Record(ctx, t.kind.Number, key)
	if err == nil && w.Number == 0 {
		return t.kind.Blank(key).(T), nil
	}
	return t.decode(w, err)
}

func (t Table[T]) decode(w catalog.WorkRecord, err error) (none T, _ error) {
	if err != nil {
		return none, err
	}
	return t.read(w)
}

// Scan yields the values in the order of their Index, from low to the last whose index starts with
// high. An empty bound is open. Scan goes on after a record that cannot be decoded.
func (t Table[T]) Scan(ctx context.Context, c *catalog.Reader, low, high string) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for w, err := range c.WorkBetween(ctx, t.kind.Number, low, high) {
			if (err != nil || t.kind.Holds(w.Key)) && !yield(t.decode(w, err)) {
				return
			}
		}
	}
}

// First returns up to most values of Scan.
func (t Table[T]) First(ctx context.Context, c *catalog.Reader, low, high string, most int) (list []T, err error) {
	for v, err := range t.Scan(ctx, c, low, high) {
		if err != nil {
			return nil, err
		}
		if list = append(list, v); len(list) == most {
			break
		}
	}
	return list, nil
}

// Find yields the values that have one of Envelope.Terms from low to high, in the order of the terms.
func (t Table[T]) Find(ctx context.Context, s *Store, low, high string) iter.Seq2[T, error] {
	return t.within(ctx, s, span{tagOf(tagTerm, low), tagOf(tagTerm, high)})
}

// FindID yields the values with one of Envelope.Patients that has some start. A patient is written
// as the ID, a backslash and the issuer.
func (t Table[T]) FindID(ctx context.Context, s *Store, start string) iter.Seq2[T, error] {
	return t.within(ctx, s, span{tagPatient + start, tagPatient + start + afterAll})
}

func (t Table[T]) within(ctx context.Context, s *Store, tags span) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for w, err := range s.find(ctx, t.kind, tags) {
			if !yield(t.decode(w.WorkRecord, err)) {
				return
			}
		}
	}
}

// NamingStudy returns the values that have a study in their envelope, unless that is Unsure.
func (t Table[T]) NamingStudy(ctx context.Context, s *Store, uid string) (list []T, err error) {
	for w, err := range s.tagged(ctx, t.kind, span{tagOf(tagStudy, uid), tagOf(tagStudy, uid)}) {
		v, err := t.decode(w, err)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	return list, nil
}

// Put returns the change that stores a value, unless its record has changed since it was read.
func (t Table[T]) Put(v T) Change { return put(t.kind, v) }

// Remove returns the change that removes a record, unless its number is no longer base.
func (t Table[T]) Remove(key string, base uint64) Change {
	return Change{kind: t.kind.Number, row: Row{Key: key, Base: base}}
}

// RemoveAll returns the changes that remove the records whose keys start with prefix.
func (t Table[T]) RemoveAll(s Source, prefix string) (list []Change, err error) {
	for w, err := range s.Catalog.Records(s.Context, t.kind.Number, prefix, "") {
		if err != nil {
			return nil, err
		}
		list = append(list, Removal(w))
	}
	return list, nil
}

// Update loads a value, lets edit change it, and stores it. edit runs again if another change came
// first. Update returns the value as edit left it, and the error of edit.
func (t Table[T]) Update(ctx context.Context, s *Store, by catalog.Principal, key string, edit func(*T) error) (v T, err error) {
	err = Retry(func() (err error) {
		if v, err = t.Load(ctx, s.Reader(), key); err == nil {
			err = edit(&v)
		}
		if err != nil {
			return err
		}
		return s.Commit(ctx, by, t.Put(v))
	})
	if errors.Is(err, ErrUnchanged) {
		err = nil
	}
	return v, err
}

// JSON returns a row whose body is v in JSON.
func JSON(key string, base uint64, index string, v any) (Row, error) {
	body, err := json.Marshal(v)
	return Row{Key: key, Base: base, Index: index, Body: body}, err
}

// DecodeJSON reads a record's body into a value. version points at the value's version field, which
// must turn out to be from 1 to newest. The error quotes nothing, because a body holds patient data.
func DecodeJSON(w catalog.WorkRecord, into any, version *int, newest int) error {
	err := json.Unmarshal(w.Body, into)
	switch {
	case *version > newest:
		return fmt.Errorf("%w: record %d of kind %d has version %d; upgrade this node", status.ErrUnsupported, w.Number, w.Kind, *version)
	case err != nil || *version < 1:
		return fmt.Errorf("%w: record %d of kind %d cannot be read", status.ErrCorrupt, w.Number, w.Kind)
	}
	return nil
}

// Plain completes a kind whose values are the stored rows themselves.
func Plain(k Kind[Row]) Kind[Row] {
	k.Decode = func(w catalog.WorkRecord) (Row, error) { return rowOf(w), nil }
	k.Encode = func(r Row) (Row, error) { return r, nil }
	k.Blank = func(key string) Row { return Row{Key: key} }
	return k
}

func rowOf(w catalog.WorkRecord) Row {
	return Row{Key: w.Key, Base: w.Number, Index: w.Index, Body: w.Body}
}
