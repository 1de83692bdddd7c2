// Package textfile reads text as editors and shells of any system save it. It accepts UTF-8 with or
// without a byte order mark, and UTF-16 of either byte order with or without one. The result is
// always UTF-8 without a byte order mark, and its lines end in \n.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrTooLarge is wrapped by the error for text over the caller's limit.
var ErrTooLarge = errors.New("the text is too large")

// An EncodingError reports text that is neither UTF-8 nor UTF-16. It never quotes the text.
type EncodingError struct {
	// Encoding is the encoding that the text seems to have.
	Encoding string
	// Line is the number of the first line that cannot be read, from 1.
	Line int
}

func (e *EncodingError) Error() string {
	return fmt.Sprintf("line %d is not UTF-8 (it looks like %s): save the text as UTF-8", e.Line, e.Encoding)
}

// ReadFile returns the text of a file of at most limit bytes. Its errors name the file.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := Read(f, limit)
	if err != nil && !errors.As(err, new(*os.PathError)) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, err
}

// Read returns the text of a stream of at most limit bytes.
func Read(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%w: the limit is %s", ErrTooLarge, sizeText(limit))
	}
	return Decode(data)
}

func sizeText(n int64) string {
	switch {
	case n%(1<<20) == 0:
		return fmt.Sprintf("%d MiB", n>>20)
	case n%(1<<10) == 0:
		return fmt.Sprintf("%d KiB", n>>10)
	}
	return fmt.Sprintf("%d bytes", n)
}

// Decode returns the text of data that is already in memory. Errors: *EncodingError.
func Decode(data []byte) ([]byte, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(data)))
	if err != nil {
		return nil, err
	}
	return text, nil
}

// NewReader decodes a stream in constant memory. The caller limits the stream's length. Reading
// fails with an *EncodingError at the first byte that is not text in a known encoding.
func NewReader(r io.Reader) io.Reader {
	return &reader{in: bufio.NewReader(r), line: 1}
}

type reader struct {
	in      *bufio.Reader
	order   binary.ByteOrder // of UTF-16; nil for UTF-8
	sniffed bool
	started bool // the current line has a character other than a byte order mark
	afterCR bool
	line    int
	out     bytes.Buffer
	err     error
}

func (r *reader) Read(p []byte) (int, error) {
	if !r.sniffed {
		r.sniffed, r.err = true, r.sniff()
	}
	// Wait for more input only while there is nothing to return.
	for r.err == nil && r.out.Len() < len(p) && (r.out.Len() == 0 || r.in.Buffered() > 0) {
		var c rune
		if c, r.err = r.next(); r.err == nil {
			r.emit(c)
		}
	}
	if r.out.Len() > 0 {
		return r.out.Read(p)
	}
	return 0, r.err
}

// sniff chooses the encoding. UTF-16 without a byte order mark is recognised by the zero byte in
// one of its first two characters, so one of them must be ASCII or Latin-1.
func (r *reader) sniff() error {
	head, err := r.in.Peek(4)
	if err != nil && err != io.EOF {
		return err
	}
	zero := func(i int) bool { return i|1 < len(head) && head[i] == 0 }
	switch start := string(head); {
	case start == "\xff\xfe\x00\x00", start == "\x00\x00\xfe\xff", zero(1) && zero(2) && (zero(0) || zero(3)):
		return &EncodingError{"UTF-32 or binary data", 1}
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		r.order = binary.LittleEndian
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		r.order = binary.BigEndian
	case zero(1), zero(3) && !zero(0):
		r.order = binary.LittleEndian
	case zero(0), zero(2):
		r.order = binary.BigEndian
	}
	return nil
}

func (r *reader) next() (rune, error) {
	if r.order != nil {
		return r.nextUTF16()
	}
	c, size, err := r.in.ReadRune()
	switch {
	case err != nil:
		return 0, err
	case c == utf8.RuneError && size == 1:
		return 0, &EncodingError{"Windows-1252 or ISO 8859-1", r.line}
	case c == 0:
		return 0, &EncodingError{"binary data, or UTF-16 without a byte order mark", r.line}
	}
	return c, nil
}

func (r *reader) nextUTF16() (rune, error) {
	c, err := r.unit()
	if err == nil && utf16.IsSurrogate(c) {
		var low rune
		low, err = r.unit()
		if c = utf16.DecodeRune(c, low); err == io.EOF || err == nil && c == utf8.RuneError {
			err = io.ErrUnexpectedEOF
		}
	}
	if err == io.ErrUnexpectedEOF || err == nil && c == 0 {
		return 0, &EncodingError{"damaged UTF-16 or binary data", r.line}
	}
	return c, err
}

func (r *reader) unit() (rune, error) {
	pair, err := r.in.Peek(2)
	if len(pair) == 1 && err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return 0, err
	}
	c := rune(r.order.Uint16(pair))
	_, err = r.in.Discard(2)
	return c, err
}

// emit adds c to the output. It drops a byte order mark at the start of any line, since joined
// files have one there, and turns \r\n and \r into \n.
func (r *reader) emit(c rune) {
	afterCR := r.afterCR
	r.afterCR = c == '\r'
	switch {
	case c == '\ufeff' && !r.started, c == '\n' && afterCR:
	case c == '\r', c == '\n':
		r.line++
		r.started = false
		r.out.WriteByte('\n')
	default:
		r.started = true
		r.out.WriteRune(c)
	}
}
