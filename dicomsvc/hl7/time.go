package hl7

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Precision names the last part of a Time that the sender gave.
type Precision int

// The precisions, from coarse to fine. A Time without a value has precision 0.
const (
	Year Precision = iota + 1
	Month
	Day
	Hour
	Minute
	Second
)

// A Time is a date and time as the sender wrote it (§2.13.9).
type Time struct {
	// Wall holds the digits as written, labelled UTC. Parts beyond the precision are at their minimum.
	Wall      time.Time
	Precision Precision
	// Zone is the time's own offset, else that of MSH-7, else the sender's zone, else nil.
	Zone *time.Location
}

var (
	compactTime = regexp.MustCompile(`^(\d{4}(?:\d\d){0,5})(\.\d{1,9})?(Z|[+-]\d\d:?\d\d)?$`)
	// isoTime is not HL7, but interface engines produce it, and it has only one meaning.
	isoTime = regexp.MustCompile(`^(\d{4})-(\d\d)-(\d\d)(?:[T ](\d\d):(\d\d)(?::(\d\d))?)?`)
)

// Time parses a DT, DTM or TS value. An empty or null value gives the zero Time and no error.
func (v Value) Time() (Time, error) {
	text := v.Sub(1).Trimmed()
	if text == "" {
		return Time{}, nil
	}
	invalid := func() (Time, error) {
		return Time{}, fmt.Errorf("%s is not a valid date or time; write YYYYMMDD, then optionally HHMMSS and an offset such as +0100", quote(text))
	}
	parts := compactTime.FindStringSubmatch(isoTime.ReplaceAllString(text, "$1$2$3$4$5$6"))
	if parts == nil || parts[2] != "" && len(parts[1]) < len("YYYYMMDDHHMMSS") {
		return invalid()
	}
	digits, fraction, offset := parts[1], parts[2], strings.Replace(parts[3], ":", "", 1)
	wall, err := time.Parse("20060102150405"[:len(digits)], digits+fraction)
	if err != nil {
		return invalid()
	}
	t := Time{Wall: wall, Precision: Precision(len(digits)/2 - 1), Zone: v.syntax.zone}
	if offset == "Z" {
		t.Zone = time.UTC
	} else if offset != "" {
		hours, _ := strconv.Atoi(offset[1:3])
		minutes, _ := strconv.Atoi(offset[3:])
		if hours > 14 || minutes > 59 {
			return invalid()
		}
		seconds := hours*3600 + minutes*60
		if offset[0] == '-' {
			seconds = -seconds
		}
		t.Zone = time.FixedZone("", seconds)
	}
	return t, nil
}

// IsZero reports whether the value was empty or null.
func (t Time) IsZero() bool { return t.Precision == 0 }

// DA returns the date as written, as a DICOM DA. It is empty if the day is not known, because a
// padded year would be a false date.
func (t Time) DA() string {
	if t.Precision < Day {
		return ""
	}
	return t.Wall.Format("20060102")
}

// TM returns the time of day as a DICOM TM of the same precision, without fractions of a second.
func (t Time) TM() string {
	if t.Precision < Hour {
		return ""
	}
	return t.Wall.Format("150405"[:2*(t.Precision-Day)])
}

// In returns the same moment on the clocks of another zone. A date without a time of day, or a time
// whose zone is not known, is not shifted. Do not call In for a birth date.
func (t Time) In(zone *time.Location) Time {
	if t.Precision < Hour || t.Zone == nil || zone == nil {
		return t
	}
	at := t.Instant(nil).In(zone)
	_, offset := at.Zone()
	moved := Time{Wall: at.UTC().Add(time.Duration(offset) * time.Second), Precision: t.Precision, Zone: zone}
	if moved.Wall.Minute() != 0 {
		moved.Precision = max(moved.Precision, Minute)
	}
	return moved
}

// Instant returns the first moment of the Time. If its zone is not known, fallback applies, or UTC
// if that is nil. The zero Time gives the zero time.Time.
func (t Time) Instant(fallback *time.Location) time.Time {
	zone := t.Zone
	if zone == nil {
		zone = fallback
	}
	if zone == nil || t.IsZero() {
		return t.Wall
	}
	w := t.Wall
	return time.Date(w.Year(), w.Month(), w.Day(), w.Hour(), w.Minute(), w.Second(), w.Nanosecond(), zone)
}
