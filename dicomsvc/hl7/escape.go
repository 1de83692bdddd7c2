package hl7

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// standard has the delimiters that the standard recommends. Outgoing messages use them.
var standard = &syntax{field: '|', component: '^', repeat: '~', escape: '\\', sub: '&'}

// Escape makes a text safe as one value of a message with the delimiters |^~\&.
func Escape(text string) string {
	if (Value{raw: text}).Null() {
		return strings.ReplaceAll(strings.Replace(text, null, `\X2222\`, 1), "\t", `\X09\`)
	}
	var b strings.Builder
	for i := range len(text) {
		c := text[i]
		if at := strings.IndexByte(`|^~\&`, c); at >= 0 {
			b.Write([]byte{'\\', "FSRET"[at], '\\'})
		} else if c < ' ' {
			fmt.Fprintf(&b, `\X%02X\`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// unescape resolves the escape sequences of a value in one pass (§2.6). An escape character that
// begins no known sequence is text, as in a Windows path.
func (s *syntax) unescape(raw string) string {
	if s.escape == 0 || strings.IndexByte(raw, s.escape) < 0 {
		return raw
	}
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(raw, string(s.escape))
		b.WriteString(before)
		if !found {
			return b.String()
		}
		if text, after, ok := s.hexRun(raw[len(before):]); ok {
			b.WriteString(text)
			raw = after
			continue
		}
		name, after, closed := strings.Cut(rest, string(s.escape))
		if text, ok := s.sequence(name); ok && closed {
			b.WriteString(text)
			raw = after
			continue
		}
		b.WriteByte(s.escape)
		raw = rest
	}
}

// hexRun decodes the \Xhh\ sequences at the start of raw together, because some senders write each
// byte of one character as a sequence of its own. Bytes that form no characters stay as written.
func (s *syntax) hexRun(raw string) (text, rest string, ok bool) {
	var data []byte
	for rest = raw; len(rest) > 2 && rest[0] == s.escape && rest[1] == 'X'; {
		digits, after, closed := strings.Cut(rest[2:], string(s.escape))
		more, err := hex.AppendDecode(data, []byte(digits))
		if !closed || err != nil || digits == "" {
			break
		}
		data, rest = more, after
	}
	if len(data) == 0 {
		return "", raw, false
	}
	if text, ok = decodeAs(s.charset, data); !ok {
		if text, ok = decodeAs(westernCharset, data); !ok {
			text = raw[:len(raw)-len(rest)]
		}
	}
	return text, rest, true
}

// sequence returns the text of an escape sequence. Formatting that plain text cannot show has none.
func (s *syntax) sequence(name string) (string, bool) {
	switch name {
	case "F":
		return string(s.field), true
	case "S":
		return string(s.component), true
	case "R":
		return string(s.repeat), true
	case "E":
		return string(s.escape), true
	case "T":
		return delimiterOr(s.sub, '&'), true
	case "P":
		return delimiterOr(s.truncation, '#'), true
	case ".br", ".ce":
		return "\n", true
	case "H", "N", ".fi", ".nf", "C2842": // the last one selects ASCII
		return "", true
	}
	if len(name) < 3 || name[0] != '.' {
		return "", false
	}
	count := 1
	if argument := strings.TrimSpace(name[3:]); argument != "" {
		n, err := strconv.Atoi(argument)
		if err != nil {
			return "", false
		}
		count = min(max(n, 1), escapeCountMax)
	}
	switch name[:3] {
	case ".sp":
		return strings.Repeat("\n", count), true
	case ".sk":
		return strings.Repeat(" ", count), true
	case ".in", ".ti":
		return "", true
	}
	return "", false
}

func delimiterOr(delimiter, usual byte) string {
	if delimiter == 0 {
		return string(usual)
	}
	return string(delimiter)
}
