package catalog

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"strings"
)

// A record's envelope is a list of tags by which the catalog finds the record. The catalog cannot
// read a body, so the writer supplies the tags. A record that changes without them gets TagUnwrapped
// instead, until a WrapRecord follows.
//
//	tableEnvelope  kind u8 | key        -> version u8 | count | tags
//	tableTagged    kind u8 | tag | key

const (
	// EditionRecords is the edition that brought envelopes, and work records in backups.
	EditionRecords = 6
	// TagUnwrapped marks a record that has changed since its envelope was last written.
	TagUnwrapped = "?"
	// MaxTags and MaxTagBytes bound an envelope.
	MaxTags     = 4096
	MaxTagBytes = 256

	numberPutRecord   commandNumber = 56
	numberWrapRecord  commandNumber = 57
	numberCarryRecord commandNumber = 58
	numberEraseStep   commandNumber = 59
	numberUncover     commandNumber = 60

	tableEnvelope   table = 0x7a
	tableTagged     table = 0x7b
	tableErasedStep table = 0x7c // keyed hash of the UID of an erased performed step

	envelopeVersion = 1
)

// PutRecord is PutWork together with the record's envelope.
type PutRecord struct {
	Work PutWork
	Tags []string
	// The command is refused with CodeRaced if a work record has the kind UnlessKind and the key
	// UnlessKey. Such a record is the tombstone of what an erasure removed.
	UnlessKind WorkKind
	UnlessKey  string
}

// WrapRecord replaces the envelope of a record, and leaves the record as it is. It is refused with
// CodeRaced unless the record's number is Base.
type WrapRecord struct {
	Kind WorkKind
	Key  string
	Base uint64
	Tags []string
}

func (PutRecord) number() commandNumber  { return numberPutRecord }
func (WrapRecord) number() commandNumber { return numberWrapRecord }
func (c PutRecord) edition() int         { return max(EditionRecords, c.Work.edition()) }
func (WrapRecord) edition() int          { return EditionRecords }

func (c PutRecord) check() error {
	return firstError(c.Work.check(), checkText("PutRecord.UnlessKey", c.UnlessKey), checkTags(c.Tags))
}

func (c WrapRecord) check() error {
	if c.Kind.About().Kind == 0 || c.Base == 0 {
		return invalid("WrapRecord", "want a kind and a base")
	}
	return firstError(checkText("WrapRecord.Key", c.Key), checkTags(c.Tags))
}

func checkTags(tags []string) error {
	for i, tag := range tags {
		if i == MaxTags || tag == "" || len(tag) > MaxTagBytes {
			return invalid("Tags", "want at most 4096, of 1 to 256 bytes each")
		}
	}
	return nil
}

// append writes: version u8 | tags | unless: kind u8, key | PutWork
func (c PutRecord) append(b []byte, w *blobWriter) []byte {
	b = appendStrings(append(b, envelopeVersion), c.Tags)
	return c.Work.append(appendString(append(b, byte(c.UnlessKind)), c.UnlessKey), w)
}

// append writes: version u8 | kind u8 | key | base | tags
func (c WrapRecord) append(b []byte, _ *blobWriter) []byte {
	return appendStrings(appendUint(appendString(append(b, envelopeVersion, byte(c.Kind)), c.Key), c.Base), c.Tags)
}

func (d *decoder) tags() (tags []string) {
	for n := d.count(MaxTags); n > 0 && !d.bad; n-- {
		tags = append(tags, d.string(MaxTagBytes))
	}
	return tags
}

// decodeEnvelopeCommand reads the commands of EditionRecords.
func decodeEnvelopeCommand(n commandNumber, d *decoder) (Command, error) {
	if v := d.byte(); v != envelopeVersion && !d.bad {
		return nil, fmt.Errorf("%w: command %d, version %d", ErrUnknownCommand, n, v)
	}
	switch n {
	case numberWrapRecord:
		return WrapRecord{Kind: WorkKind(d.byte()), Key: d.string(maxStringBytes), Base: d.uint(), Tags: d.tags()}, nil
	case numberCarryRecord:
		return decodeCarryRecord(d), nil
	case numberUncover:
		var c Uncover
		d.fixed(c.Request[:])
		return c, nil
	case numberEraseStep:
		return EraseStep{SOPInstanceUID: d.string(maxUIDBytes)}, nil
	}
	c := PutRecord{Tags: d.tags(), UnlessKind: WorkKind(d.byte()), UnlessKey: d.string(maxStringBytes)}
	work, err := decodeWorkCommand(numberPutWork, d)
	if err != nil {
		return nil, err
	}
	c.Work = work.(PutWork)
	return c, nil
}

func keyEnvelope(kind WorkKind, key string) []byte {
	return appendKeyString(append(keyOf(tableEnvelope), byte(kind)), key)
}

func keyTaggedOf(kind WorkKind) []byte { return append(keyOf(tableTagged), byte(kind)) }

func keyTagged(kind WorkKind, tag, key string) []byte {
	return appendKeyString(appendKeyString(keyTaggedOf(kind), tag), key)
}

func (c PutRecord) applyTo(s *state) (Result, error) {
	if c.UnlessKind != 0 {
		if tombstone, err := s.get(keyWork(c.UnlessKind, c.UnlessKey)); tombstone != nil || err != nil {
			return refuse(CodeRaced, "the record was stored before"), err
		}
	}
	if len(c.Work.Body) == 0 {
		c.Tags = nil
	}
	return c.Work.applyWith(s, func() error { return s.wrap(c.Work.Kind, c.Work.Key, c.Tags...) })
}

func (c WrapRecord) applyTo(s *state) (Result, error) {
	w, err := getter(s.get).record(c.Kind, c.Key)
	if err != nil {
		return Result{}, s.fault(err)
	}
	if w.Number != c.Base {
		return refuse(CodeRaced, "somebody else changed it first"), nil
	}
	return Result{}, s.wrap(c.Kind, c.Key, c.Tags...)
}

// wrap replaces the envelope of a record. An envelope without tags has no row.
func (s *state) wrap(kind WorkKind, key string, tags ...string) error {
	at := keyEnvelope(kind, key)
	row, err := s.get(at)
	if err != nil {
		return err
	}
	if row != nil {
		d := &decoder{b: row}
		d.version(envelopeVersion)
		for _, tag := range d.tags() {
			s.delete(keyTagged(kind, tag, key))
		}
		if err := rowError("envelope", d); err != nil {
			return s.fault(err)
		}
		s.delete(at)
	}
	for _, tag := range tags {
		s.mark(keyTagged(kind, tag, key))
	}
	if len(tags) > 0 {
		s.set(at, appendStrings([]byte{envelopeVersion}, tags))
	}
	return nil
}

// unwrap drops the envelope of a record that has changed. exists is false if the record was removed.
func (s *state) unwrap(kind WorkKind, key string, exists bool) error {
	able, err := s.reached(EditionRecords)
	if err != nil {
		return err
	}
	if able && exists {
		return s.wrap(kind, key, TagUnwrapped)
	}
	return s.wrap(kind, key)
}

// unwrapSetting is unwrap for a setting that a view presents.
func (s *state) unwrapSetting(c PutSetting) error {
	for _, k := range kindsOfWork {
		if key, ok := strings.CutPrefix(c.Key, k.Setting); ok && k.Setting != "" {
			return s.unwrap(k.Kind, key, len(c.Value) > 0)
		}
	}
	return nil
}

// A TaggedRecord is a record with the tag by which it was found.
type TaggedRecord struct {
	WorkRecord
	Tag string
}

// Tagged yields the records of a kind once for each of their tags from low to high, both included,
// in the order of the tags.
func (r *Reader) Tagged(ctx context.Context, kind WorkKind, low, high string) iter.Seq2[TaggedRecord, error] {
	from, to := appendKeyPrefix(keyTaggedOf(kind), low), after(appendKeyString(keyTaggedOf(kind), high))
	return eachRowOf(ctx, r, from, to, func(v *view, row, _ []byte) (TaggedRecord, error) {
		tag, rest, ok1 := cutKeyString(row[3:])
		key, _, ok2 := cutKeyString(rest)
		w, err := getter(v.get).record(kind, key)
		if err == nil && (!ok1 || !ok2 || w.Number == 0) {
			err = fmt.Errorf("%w tag of a record", ErrMalformed)
		}
		return TaggedRecord{w, tag}, err
	})
}

// HasTags reports whether the envelope of a record is exactly this list of tags.
func (r *Reader) HasTags(ctx context.Context, kind WorkKind, key string, tags []string) (has bool, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyEnvelope(kind, key))
		has = row == nil && len(tags) == 0 || bytes.Equal(row, appendStrings([]byte{envelopeVersion}, tags))
		return err
	})
	return has, err
}
