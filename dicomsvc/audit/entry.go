package audit

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"
	"unicode/utf8"
)

const (
	// SubjectsMax is the number of subjects that one record can name.
	SubjectsMax = 1000
	// BurstMax is the longest time from a record's first request to its last. Filter.Since finds a
	// record by its later requests only within this time.
	BurstMax = time.Hour

	// Longer strings are cut. A subject's fields have at most 64 characters in DICOM.
	textBytesMax    = 2048
	subjectBytesMax = 256

	entryVersion = 1
	flagFailed   = 1
	flagDenied   = 2
	flagAdds     = 4
	flagReason   = 8
)

// These are the limits of a time in an entry.
var earliest, latest = time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)

// texts returns the record's strings in the order of the format.
func texts(r *Record) [13]*string {
	return [...]*string{
		&r.Node, &r.Site, &r.Kind, &r.User, &r.OnBehalfOf, &r.Session, &r.From, &r.Door, &r.Action,
		&r.Operation, &r.Object, &r.Emergency, &r.Outcome,
	}
}

// encodeEntry returns the entry for r, or ErrInvalid.
func encodeEntry(r *Record) ([]byte, error) {
	switch {
	case r.Time.Before(earliest) || r.Time.After(latest) || r.Last.After(latest):
		return nil, fmt.Errorf("%w: a record needs a time between the years 1678 and 2262", ErrInvalid)
	case len(r.Subjects) > SubjectsMax:
		return nil, fmt.Errorf("%w: a record has %d subjects, at most %d fit", ErrInvalid, len(r.Subjects), SubjectsMax)
	case r.Requests < 0 || r.Instances < 0 || r.Bytes < 0 || r.AddsTo != nil && *r.AddsTo < 0:
		return nil, fmt.Errorf("%w: a record has a negative count or index", ErrInvalid)
	}
	b := append(make([]byte, 0, 256), entryVersion, 0)
	if r.Failed {
		b[1] |= flagFailed
	}
	if r.Denied {
		b[1] |= flagDenied
	}
	b = appendTime(appendTime(b, r.Time), later(r.Time, r.Last))
	if r.AddsTo != nil {
		b[1] |= flagAdds
		b = appendNumber(b, *r.AddsTo)
	}
	b = appendNumber(appendNumber(appendNumber(b, r.Requests), r.Instances), r.Bytes)
	for _, text := range texts(r) {
		b = appendBytes(b, cut(*text, textBytesMax))
	}
	b = appendNumber(b, int64(len(r.Subjects)))
	for _, s := range r.Subjects {
		for _, text := range [...]string{s.Study, s.Patient, s.Issuer} {
			b = appendBytes(b, cut(text, subjectBytesMax))
		}
	}
	if r.Reason != "" {
		b[1] |= flagReason
		b = appendBytes(b, cut(r.Reason, textBytesMax))
	}
	return b, nil
}

// Decode returns the record in an entry of a Run, without Log and Index.
func Decode(entry []byte) (Record, error) {
	r, ok := decodeEntry(entry)
	if !ok {
		return Record{}, fmt.Errorf("%w: an entry is malformed, or a newer release wrote it", ErrInvalid)
	}
	return r, nil
}

// decodeEntry returns the record in an entry, without Log and Index, and whether it is well formed.
func decodeEntry(entry []byte) (Record, bool) {
	d := decoder{rest: entry}
	head := d.take(2)
	if d.bad || head[0] != entryVersion || head[1]&^(flagFailed|flagDenied|flagAdds|flagReason) != 0 {
		return Record{}, false
	}
	r := Record{Failed: head[1]&flagFailed != 0, Denied: head[1]&flagDenied != 0}
	r.Time, r.Last = d.time(), d.time()
	if head[1]&flagAdds != 0 {
		r.AddsTo = new(d.number(math.MaxInt64))
	}
	r.Requests, r.Instances, r.Bytes = d.number(math.MaxInt64), d.number(math.MaxInt64), d.number(math.MaxInt64)
	for _, text := range texts(&r) {
		*text = string(d.bytes(textBytesMax))
	}
	for n := d.number(SubjectsMax); n > 0 && !d.bad; n-- {
		r.Subjects = append(r.Subjects, Subject{
			Study:   string(d.bytes(subjectBytesMax)),
			Patient: string(d.bytes(subjectBytesMax)),
			Issuer:  string(d.bytes(subjectBytesMax)),
		})
	}
	if head[1]&flagReason != 0 {
		r.Reason = string(d.bytes(textBytesMax))
		d.bad = d.bad || r.Reason == ""
	}
	return r, d.whole() && !r.Last.Before(r.Time)
}

// cut shortens text to at most limit bytes, without splitting a character.
func cut(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	end := limit
	for end > limit-utf8.UTFMax && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end]
}

// later compares wall clock readings, because entries store those. The monotonic readings disagree
// with them after the clock was set back.
func later(a, b time.Time) time.Time {
	if b.Round(0).After(a.Round(0)) {
		return b
	}
	return a
}

func appendNumber(b []byte, n int64) []byte { return binary.AppendUvarint(b, uint64(n)) }

func appendBytes[T string | []byte](b []byte, text T) []byte {
	return append(appendNumber(b, int64(len(text))), text...)
}

// appendTime appends the nearest time that the format can hold.
func appendTime(b []byte, t time.Time) []byte {
	if t.After(latest) {
		t = latest
	}
	return binary.BigEndian.AppendUint64(b, uint64(later(earliest, t).UnixNano())^(1<<63))
}

func timeOf(b []byte) time.Time {
	return time.Unix(0, int64(binary.BigEndian.Uint64(b)^(1<<63))).UTC()
}

// A decoder reads fields in order. After the first malformed field it returns zero values.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) take(n int64) []byte {
	if d.bad = d.bad || n > int64(len(d.rest)); d.bad {
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) number(limit int64) int64 {
	n, width := binary.Uvarint(d.rest)
	padded := width > 1 && d.rest[width-1] == 0
	if d.bad = d.bad || width <= 0 || padded || n > uint64(limit); d.bad {
		return 0
	}
	d.rest = d.rest[width:]
	return int64(n)
}

func (d *decoder) bytes(limit int64) []byte { return d.take(d.number(limit)) }

func (d *decoder) time() time.Time {
	if b := d.take(8); !d.bad {
		return timeOf(b)
	}
	return time.Time{}
}

// whole reports whether all fields were well formed and nothing follows them.
func (d *decoder) whole() bool { return !d.bad && len(d.rest) == 0 }
