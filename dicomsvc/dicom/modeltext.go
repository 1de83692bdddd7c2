package dicom

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"

	"osteon/dicomsvc/textfile"
)

const (
	utf8BOM   = "\xef\xbb\xbf"
	jsonSpace = " \t\r\n"
	notUTF8   = "the text is not UTF-8 (it may be Windows-1252); save it as UTF-8"
)

// unicodeText drops a byte order mark and converts UTF-16 to UTF-8. marked reports whether it found
// either. Other text is returned unchecked, so that the parser can name the element that is not UTF-8.
func unicodeText(b []byte) (text []byte, marked bool, err error) {
	if len(b) < 2 || b[0] != 0 && b[1] != 0 && b[0] < 0xFE {
		text, marked = bytes.CutPrefix(b, []byte(utf8BOM))
		return text, marked, nil
	}
	if text, err = textfile.Decode(b); err != nil {
		return nil, false, &ParseError{Kind: ErrMalformed, What: err.Error()}
	}
	return text, true, nil
}

// TextForm returns "json" or "xml" if a file begins like one in any accepted encoding, or else "".
func TextForm(file []byte) string {
	if len(file) >= 132 && string(file[128:132]) == "DICM" {
		return ""
	}
	switch text := bytes.TrimLeft(file, jsonSpace+"\x00\ufeff\xff\xfe"); {
	case bytes.HasPrefix(text, []byte("{")), bytes.HasPrefix(text, []byte("[")):
		return "json"
	case bytes.HasPrefix(text, []byte("<")):
		return "xml"
	}
	return ""
}

// A JSONSyntaxError says where a text stops being JSON. It wraps ErrMalformed and quotes no text.
type JSONSyntaxError struct {
	Line, Column int
	// TrailingComma is set for a comma before a closing bracket or brace.
	TrailingComma bool
	// Complete is set if SplitJSON has returned every object in spite of the fault.
	Complete bool
}

func (e *JSONSyntaxError) Error() string {
	s := fmt.Sprintf("not valid JSON at line %d, column %d", e.Line, e.Column)
	if e.TrailingComma {
		s += ": remove the comma before the closing bracket"
	}
	return s
}

// Unwrap returns ErrMalformed.
func (e *JSONSyntaxError) Unwrap() error { return ErrMalformed }

// jsonFault returns the first syntax error of a text, or nil.
func jsonFault(text []byte) *JSONSyntaxError {
	var syntax *json.SyntaxError
	if !errors.As(json.Unmarshal(text, &struct{}{}), &syntax) {
		return nil
	}
	at := min(max(int(syntax.Offset)-1, 0), len(text))
	before, rest := text[:at], bytes.TrimLeft(text[at:], jsonSpace)
	closes := bytes.HasPrefix(rest, []byte("]")) || bytes.HasPrefix(rest, []byte("}"))
	trimmed := bytes.TrimRight(before, jsonSpace)
	fault := &JSONSyntaxError{TrailingComma: closes && bytes.HasSuffix(trimmed, []byte(","))}
	if fault.TrailingComma {
		before = trimmed[:len(trimmed)-1]
	}
	fault.Line = 1 + bytes.Count(before, []byte("\n"))
	fault.Column = 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])
	return fault
}

// SplitJSON calls each with the text of every value in a JSON array, for ParseJSON. A text that is
// not an array counts as one value. It accepts the same encodings as ParseJSON. After a
// *JSONSyntaxError, each has had the values before the fault.
func SplitJSON(b []byte, each func(object []byte)) error {
	text, _, err := unicodeText(b)
	if err != nil {
		return err
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	if t, err := dec.Token(); err != nil || t != json.Delim('[') {
		each(text)
		return nil
	}
	end := dec.InputOffset()
	for dec.More() {
		var raw json.RawMessage
		if dec.Decode(&raw) != nil {
			break
		}
		end = dec.InputOffset()
		each(raw)
	}
	rest := bytes.Trim(text[end:], jsonSpace)
	if string(rest) == "]" {
		return nil
	}
	fault := jsonFault(text)
	if fault == nil {
		return &ParseError{Kind: ErrMalformed, Offset: end, What: "not valid JSON"}
	}
	fault.Complete = fault.TrailingComma && string(bytes.Trim(rest, jsonSpace+",")) == "]"
	return fault
}

// firstNonUnicode returns the offset of the first byte of a JSON text that is not UTF-8, or of the
// first escape of half a surrogate pair. encoding/json would turn either into U+FFFD. Without such
// a fault it returns the length of the text.
func firstNonUnicode(text []byte) int {
	if !bytes.Contains(text, []byte(`\u`)) && utf8.Valid(text) {
		return len(text)
	}
	escaped := func(i int) rune {
		if i+6 > len(text) || text[i] != '\\' || text[i+1] != 'u' {
			return 0
		}
		n, _ := strconv.ParseUint(string(text[i+2:i+6]), 16, 16)
		return rune(n)
	}
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			return i
		case utf16.IsSurrogate(escaped(i)):
			if size = 12; utf16.DecodeRune(escaped(i), escaped(i+6)) == utf8.RuneError {
				return i
			}
		case r == '\\':
			size = 2
		}
		i += size
	}
	return len(text)
}

var xmlEncoding = regexp.MustCompile(`^\s*<\?xml\s[^>]*?encoding\s*=\s*["']([A-Za-z0-9._:-]{1,40})["']`)

// xmlText converts an XML document from its declared encoding to UTF-8. A byte order mark overrides
// the declaration. Bytes that the encoding does not define stay invalid.
func xmlText(b []byte) ([]byte, error) {
	text, marked, err := unicodeText(b)
	match := xmlEncoding.FindSubmatch(text[:min(len(text), 256)])
	if marked || err != nil || match == nil {
		return text, err
	}
	name := strings.ToUpper(string(match[1]))
	// A declaration of UTF-16 that can be read as ASCII is wrong. .NET writes it into UTF-8 files.
	if name == "UTF-8" || name == "UTF8" || strings.HasPrefix(name, "UTF-16") || strings.HasSuffix(name, "ASCII") {
		return text, nil
	}
	declared, err := htmlindex.Get(strings.Replace(name, "LATIN-", "LATIN", 1))
	if err != nil {
		return nil, &ParseError{Kind: ErrMalformed, What: "the XML declares the unknown encoding " + name + "; save it as UTF-8"}
	}
	if _, singleByte := declared.(*charmap.Charmap); singleByte && utf8.Valid(text) && utf8.RuneCount(text) < len(text) {
		return nil, &ParseError{Kind: ErrMalformed, What: "the XML declares the encoding " + name + " but is written in UTF-8; correct its first line"}
	}
	if text, err = declared.NewDecoder().Bytes(text); err != nil {
		return nil, &ParseError{Kind: ErrMalformed, What: "the XML is not in its declared encoding " + name}
	}
	return bytes.ReplaceAll(text, []byte("\ufffd"), []byte{0xFF}), nil
}
