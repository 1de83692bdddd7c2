package hl7

import "strings"

// null is the value that tells the receiver to delete what it has (§2.4.3.1).
const null = `""`

// A Value is a field, a repeat, a component or a subcomponent. The zero Value is empty.
type Value struct {
	raw    string // still escaped
	syntax *syntax
}

// Empty reports whether the value has nothing but delimiters and spaces. An empty value keeps what
// the receiver has. A null value is not empty.
func (v Value) Empty() bool {
	for i := range len(v.raw) {
		if c := v.raw[i]; c != ' ' && c != v.syntax.component && c != v.syntax.repeat && c != v.syntax.sub {
			return false
		}
	}
	return true
}

// Null reports whether the value is "", which deletes what the receiver has. The parts of a null
// value are null too.
func (v Value) Null() bool { return strings.Trim(v.raw, " \t") == null }

// Text returns the whole value with its escape sequences resolved. Delimiters in it stay as they
// are. The text of a null value is empty.
func (v Value) Text() string {
	if v.raw == "" || v.Null() {
		return ""
	}
	return v.syntax.unescape(v.raw)
}

// Trimmed returns Text without white space at its ends.
func (v Value) Trimmed() string { return strings.TrimSpace(v.Text()) }

// Repeats returns the repeats of a field, including empty ones. An absent field has none.
func (v Value) Repeats() []Value {
	if v.raw == "" {
		return nil
	}
	if v.syntax.repeat == 0 {
		return []Value{v}
	}
	var repeats []Value
	for raw := range strings.SplitSeq(v.raw, string(v.syntax.repeat)) {
		repeats = append(repeats, Value{raw, v.syntax})
	}
	return repeats
}

// Component returns component n of the first repeat, counted from 1.
func (v Value) Component(n int) Value {
	if v.raw == "" || v.Null() {
		return v
	}
	return Value{piece(piece(v.raw, v.syntax.repeat, 1), v.syntax.component, n), v.syntax}
}

// Sub returns subcomponent n of the first component, counted from 1.
func (v Value) Sub(n int) Value {
	if v = v.Component(1); v.raw == "" || v.Null() {
		return v
	}
	return Value{piece(v.raw, v.syntax.sub, n), v.syntax}
}
