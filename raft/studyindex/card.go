package studyindex

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"strconv"
	"strings"
	"time"
)

// ErrDamaged says that a row of the index cannot be read.
var ErrDamaged = errors.New("malformed row in the index of studies")

const rowVersion = 1

// A Field is one text of a card. The numbers are stored.
type Field byte

// The fields from Name to Odd have an order on disk. Those from Description to Day have a dictionary.
const (
	Date        Field = iota // digits
	Name                     // Searchable
	ID                       // folded
	Accession                // folded
	StudyID                  // folded
	Instances                // a number in a form that sorts
	Received                 // the same
	Description              // Searchable, with the original
	Referrer                 // the same
	Institution              // the same
	Modalities               // in lower case with a space around each, with the original
	Birth                    // digits
	Issuer
	Node    // that received the first instance
	Devices // one Searchable line for each
	Odd     // not empty if the card does not tell which DICOM keys match the study
	Day     // Date as eight digits, with an original that the writer chooses
	Time
	Sex
	UID
	OtherAccessions // folded, each behind a backslash
	fieldCount
)

// originalMark separates a text from its original.
const originalMark = "\x01"

// A Card holds what is needed to match and sort one study.
type Card [fieldCount]string

// Set stores a DICOM value in the form of its field.
func (c *Card) Set(f Field, value string) {
	text := value
	switch f {
	case Name, Description, Referrer, Institution:
		text = Searchable(value)
	case ID, Accession, StudyID:
		text = Fold(value)
	case Date, Birth:
		text = Digits(value)
	case Time:
		text = strings.ReplaceAll(value, ":", "")
	case Modalities:
		isGap := func(r rune) bool { return r == '/' || r == '\\' || r < ' ' }
		text = " " + strings.Join(strings.FieldsFunc(strings.ToLower(value), isGap), " ") + " "
	case Day:
		text = padded(c[Date], "00000000")
	}
	if max(len(text), len(value)) > TextBytesMax {
		c[Odd] = "y"
	}
	if c[f] = clip(text, TextBytesMax); f.hasOriginal() {
		c[f] += originalMark + clip(value, TextBytesMax)
	}
}

// AddAccession adds a number to OtherAccessions. Searches for Accession find it too.
func (c *Card) AddAccession(number string) {
	c[OtherAccessions] += `\` + clip(Fold(number), TextBytesMax)
}

// Values returns the text of a field. For Accession, the other numbers follow.
func (c *Card) Values(f Field) []string {
	if f != Accession || c[OtherAccessions] == "" {
		return []string{c[f]}
	}
	return append([]string{c[f]}, strings.Split(c[OtherAccessions][1:], `\`)...)
}

// SetCounts sets Instances and Received.
func (c *Card) SetCounts(instances int, received time.Time) {
	sortable := func(n int64) string {
		digits := strconv.FormatInt(max(n, 0), 36)
		return string(rune('a'+len(digits))) + digits
	}
	c[Instances] = sortable(int64(instances))
	c[Received] = sortable(int64(received.Sub(time.Unix(0, 0))))
}

// Get returns a text without its original.
func (c *Card) Get(f Field) string {
	text, _ := f.split(c[f])
	return text
}

func (f Field) hasOriginal() bool { return f >= Description && f <= Modalities || f == Day }

func (f Field) split(stored string) (text, original string) {
	if !f.hasOriginal() {
		return stored, stored
	}
	text, original, _ = strings.Cut(stored, originalMark)
	return text, original
}

// sortText returns what the order of a field compares first. Namesakes do not mix.
func (c *Card) sortText(f Field) string {
	switch f {
	case Date:
		return ""
	case Name:
		return c[Name] + "\x00" + c.sortText(ID)
	case ID:
		return inKey(c[ID]) + "\x00" + inKey(c[Issuer]) + "\x00"
	}
	return inKey(c[f]) + "\x00"
}

func (c *Card) encode() []byte {
	row := []byte{rowVersion}
	for f, text := range c {
		if Field(f) == OtherAccessions && text == "" { // edition 6 has no such field
			break
		}
		row = append(binary.AppendUvarint(row, uint64(len(text))), text...)
	}
	return row
}

func (c *Card) decode(row []byte) error {
	if len(row) == 0 || row[0] != rowVersion {
		return ErrDamaged
	}
	all, at := string(row), 1
	for f := range c {
		if Field(f) == OtherAccessions && at == len(row) {
			c[f] = ""
			break
		}
		size, n := binary.Uvarint(row[at:])
		if at += n; n <= 0 || size > uint64(len(row)-at) {
			return ErrDamaged
		}
		c[f] = all[at : at+int(size)]
		at += int(size)
	}
	return nil
}

// A ref names a card. Newer studies have smaller refs.
type ref struct{ age, hash uint64 }

const (
	refBytes        = 13
	ageMax, hashMax = 1<<48 - 1, 1<<56 - 1
)

func padded(text, zeros string) string { return clip(Digits(text)+zeros, len(zeros)) }

func ageOf(date, clock string) uint64 {
	n, _ := strconv.ParseUint(padded(date, "00000000")+padded(clock, "000000"), 10, 64) // all digits
	return ageMax - n
}

func (c *Card) ref() ref {
	sum := sha256.Sum256([]byte(c[UID]))
	return ref{ageOf(c[Date], c[Time]), binary.BigEndian.Uint64(sum[:]) & hashMax}
}

func (r ref) append(key []byte) []byte {
	key = binary.BigEndian.AppendUint64(key, r.age<<16|r.hash>>40)
	return binary.BigEndian.AppendUint32(append(key, byte(r.hash>>32)), uint32(r.hash))
}

func (r ref) compare(other ref) int {
	if r.age != other.age {
		return cmp.Compare(r.age, other.age)
	}
	return cmp.Compare(r.hash, other.hash)
}

// next returns the ref after r.
func (r ref) next() ref { return ref{r.age + (r.hash+1)>>56, (r.hash + 1) & hashMax} }

// mirrored reverses the order of refs.
func (r ref) mirrored() ref { return ref{ageMax - r.age, hashMax - r.hash} }

// A period is the refs from first to last.
type period struct{ first, last ref }

// days returns the period between two dates. An empty date is no bound.
func days(from, to string) period {
	return period{ref{ageOf(cmp.Or(to, "99999999"), "999999"), 0}, ref{ageOf(from, ""), hashMax}}
}

func (p period) hasAge(age uint64) bool { return age >= p.first.age && age <= p.last.age }
