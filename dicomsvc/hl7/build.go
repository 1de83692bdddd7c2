package hl7

import (
	"fmt"
	"strings"
	"time"
)

// A Builder writes a message with the delimiters |^~\&. The zero Builder is ready for use.
type Builder struct {
	text strings.Builder
}

// Fields maps field numbers to their contents, which must come from Escape, Components or
// FormatTime, or be constants.
type Fields map[int]string

// Add appends a segment. For MSH, it writes MSH-1 and MSH-2 itself.
func (b *Builder) Add(name string, fields Fields) {
	b.text.WriteString(name)
	first, last := 1, 0
	if name == "MSH" {
		b.text.WriteString(`|^~\&`)
		first = 3
	}
	for n, content := range fields {
		if content != "" {
			last = max(last, n)
		}
	}
	for n := first; n <= last; n++ {
		b.text.WriteByte('|')
		b.text.WriteString(fields[n])
	}
	b.text.WriteByte('\r')
}

// Bytes returns the message in UTF-8.
func (b *Builder) Bytes() []byte { return []byte(b.text.String()) }

// Encode returns the message in a character set that CheckCharset accepts. An empty name means
// UTF-8. It fails if the set lacks a character of the message.
func (b *Builder) Encode(charsetName string) ([]byte, error) {
	if err := CheckCharset(charsetName); err != nil {
		return nil, err
	}
	charset, _ := lookupCharset(charsetName)
	if charset == nil {
		return b.Bytes(), nil
	}
	raw, err := charset.NewEncoder().Bytes(b.Bytes())
	if err != nil {
		return nil, fmt.Errorf("the message has a character that %s lacks; use UTF-8 for this receiver", quote(charsetName))
	}
	return raw, nil
}

// Components escapes the texts and joins them as the components of one field.
func Components(texts ...string) string {
	escaped := make([]string, len(texts))
	for i, text := range texts {
		escaped[i] = Escape(text)
	}
	return strings.TrimRight(strings.Join(escaped, "^"), "^")
}

// FormatTime writes a time to the second, with its offset.
func FormatTime(t time.Time) string { return t.Format("20060102150405-0700") }

// Encoded returns the value for a Builder, with its repeats, components and subcomponents.
func (v Value) Encoded() string {
	if v.raw == "" {
		return ""
	}
	from := v.syntax
	if from.field == standard.field && from.component == standard.component && from.repeat == standard.repeat &&
		from.escape == standard.escape && from.sub == standard.sub && !strings.ContainsAny(v.raw, "\x0b\x1c\r\n") {
		return v.raw
	}
	var b strings.Builder
	start := 0
	for i := range len(v.raw) {
		if at := strings.IndexByte(string([]byte{from.component, from.repeat, from.sub}), v.raw[i]); at >= 0 && v.raw[i] != 0 {
			b.WriteString(Escape(from.unescape(v.raw[start:i])))
			b.WriteByte("^~&"[at])
			start = i + 1
		}
	}
	return b.String() + Escape(from.unescape(v.raw[start:]))
}
