package record

import (
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// An Envelope is what the layer knows about a record. Empty values are ignored.
type Envelope struct {
	// Patients are as the record first named them, without later merges.
	Patients []catalog.PatientKey
	Studies  []string
	// Unsure means that the record may name other patients too. Kind.Mentions then decides.
	Unsure bool
	// Since is when the record's content arrived. An earlier erasure of its patient leaves it alone.
	Since time.Time
	Owner Owner
	// Expires is when the record is removed.
	Expires time.Time
	// Terms are the record's entries in the further indexes of its table; see Table.Find.
	Terms []string
}

// The first byte of a tag says what follows. These bytes are a stored format.
const (
	tagPatient = "p" // ID, a backslash and the issuer
	tagStudy   = "s"
	tagUnsure  = "u"
	tagOwner   = "o"
	tagExpiry  = "x" // Unix seconds in 12 digits
	tagTerm    = "t"

	// afterAll sorts after all text in UTF-8.
	afterAll = "\xff"
)

// tagOf returns a tag. It replaces a value that is too long by its hash.
func tagOf(prefix, value string) string {
	if len(prefix)+len(value) > catalog.MaxTagBytes {
		return fmt.Sprintf("%s%x", prefix, sha256.Sum256([]byte(value)))
	}
	return prefix + value
}

func patientTag(p catalog.PatientKey) string { return tagOf(tagPatient, p.ID+`\`+p.Issuer) }
func expiryTag(t time.Time) string           { return fmt.Sprintf("%s%012d", tagExpiry, max(t.Unix(), 0)) }

func (e Envelope) tags() (tags []string) {
	add := func(prefix string, values ...string) {
		for _, v := range values {
			if v != "" {
				tags = append(tags, tagOf(prefix, v))
			}
		}
	}
	for _, p := range e.Patients {
		if p.ID != "" {
			tags = append(tags, patientTag(p))
		}
	}
	if add(tagStudy, e.Studies...); len(tags) > catalog.MaxTags/2 {
		tags, e.Unsure = nil, true // every erasure then reads the record
	}
	add(tagOwner, string(e.Owner))
	add(tagTerm, e.Terms...)
	if e.Unsure {
		tags = append(tags, tagUnsure)
	}
	if !e.Expires.IsZero() {
		tags = append(tags, expiryTag(e.Expires))
	}
	slices.Sort(tags)
	return slices.Compact(tags)
}

// open decodes a record and derives its envelope.
func (s *Store) open(ctx context.Context, d *Declared, w catalog.WorkRecord) (v any, e Envelope, err error) {
	if v, err = d.Decode(w); err == nil && d.Envelope != nil {
		source := s.Source(ctx)
		source.Changed = w.At
		e, err = d.Envelope(source, v)
		if s.cfg.Now != nil && e.Since.Sub(s.cfg.Now()) > clockSkewMax {
			// A date in the future must not hide the record from erasures.
			if e.Since = w.At; w.At.After(s.cfg.Now()) {
				e.Since = time.Time{}
			}
		}
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", d.Name, err)
	}
	return v, e, err
}

// Indexed reports whether every record of a kind has an envelope, or is marked as unwrapped.
func (s *Store) Indexed(kind catalog.WorkKind) bool {
	kinds, _ := setting.Wrapped.Get(s.cfg.Catalog) // after an error, the caller reads all records
	return slices.Contains(kinds, byte(kind)) && s.cfg.Catalog.Reached(catalog.EditionRecords)
}

// A span is a range of tags. It includes both ends.
type span struct{ low, high string }

// unwrapped yields the records of a kind whose envelopes the catalog may lack.
func (s *Store) unwrapped(ctx context.Context, d *Declared) iter.Seq2[catalog.WorkRecord, error] {
	return unwrappedIn(ctx, s.Reader(), d, s.Indexed(d.Number))
}

func unwrappedIn(ctx context.Context, c *catalog.Reader, d *Declared, indexed bool) iter.Seq2[catalog.WorkRecord, error] {
	return func(yield func(catalog.WorkRecord, error) bool) {
		pass := func(w catalog.WorkRecord, err error) bool { return err == nil && !d.Holds(w.Key) || yield(w, err) }
		if !indexed {
			c.Records(ctx, d.Number, "", "")(pass)
			return
		}
		for w, err := range c.Tagged(ctx, d.Number, catalog.TagUnwrapped, catalog.TagUnwrapped) {
			if !pass(w.WorkRecord, err) {
				return
			}
		}
	}
}

// MayNameStudy returns the records of a kind whose envelopes name a study or are not known yet. It
// serves a package that has only a reader, and cannot import the kind's table.
func MayNameStudy(ctx context.Context, c *catalog.Reader, kind catalog.WorkKind, uid string) (map[string]catalog.WorkRecord, error) {
	found := map[string]catalog.WorkRecord{}
	if kinds, _ := setting.Wrapped.Get(c); !slices.Contains(kinds, byte(kind)) {
		for w, err := range c.Records(ctx, kind, "", "") {
			if err != nil {
				return nil, err
			}
			found[w.Key] = w
		}
		return found, nil
	}
	// A record can gain or lose its envelope between two scans.
	for _, tag := range []string{catalog.TagUnwrapped, tagOf(tagStudy, uid), catalog.TagUnwrapped} {
		for w, err := range c.Tagged(ctx, kind, tag, tag) {
			if err != nil {
				return nil, err
			}
			found[w.Key] = w.WorkRecord
		}
	}
	return found, nil
}

// find yields the records of a kind that have a tag in one of the spans, which must be sorted and
// must not overlap. A record can come more than once. Records come in the order of their tags.
// find goes on after a record that cannot be read.
func (s *Store) find(ctx context.Context, d *Declared, spans ...span) iter.Seq2[catalog.TaggedRecord, error] {
	return func(yield func(catalog.TaggedRecord, error) bool) {
		indexed := s.Indexed(d.Number)
		c, err := s.cfg.Catalog.With(nil) // one state, because a record can gain or lose its envelope
		if err != nil {
			yield(catalog.TaggedRecord{}, err)
			return
		}
		defer c.Close()
		var loose []catalog.TaggedRecord
		for w, err := range unwrappedIn(ctx, c, d, indexed) {
			var e Envelope
			if err == nil {
				_, e, err = s.open(ctx, d, w)
			}
			if err != nil && !yield(catalog.TaggedRecord{}, err) {
				return
			}
			for _, tag := range e.tags() {
				i, _ := slices.BinarySearchFunc(spans, tag, func(s span, tag string) int { return strings.Compare(s.high, tag) })
				if i < len(spans) && spans[i].low <= tag {
					loose = append(loose, catalog.TaggedRecord{WorkRecord: w, Tag: tag})
				}
			}
		}
		slices.SortStableFunc(loose, func(a, b catalog.TaggedRecord) int { return strings.Compare(a.Tag, b.Tag) })
		yieldLoose := func(upTo string) bool {
			for ; len(loose) > 0 && loose[0].Tag <= upTo; loose = loose[1:] {
				if !yield(loose[0], nil) {
					return false
				}
			}
			return true
		}
		for i := 0; indexed && i < len(spans); i++ {
			for w, err := range c.Tagged(ctx, d.Number, spans[i].low, spans[i].high) {
				if (err != nil || d.Holds(w.Key)) && !(yieldLoose(w.Tag) && yield(w, err)) {
					return
				}
			}
		}
		yieldLoose(afterAll)
	}
}
