package hl7

import (
	"bufio"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestHL7Behaviour01Frames(t *testing.T) {
	long := strings.Repeat("JVBERi", 2000)
	stream := "\x0bone\r\x1c\r\x00\x00\r\n\x0b" + long + "\x1c\r\x0bthree\x1c\x0b\x1c\r"
	readers := []io.Reader{iotest.OneByteReader(strings.NewReader(stream))}
	for cut := range 16 {
		for _, at := range []int{cut, len(stream) - cut} {
			readers = append(readers, io.MultiReader(strings.NewReader(stream[:at]), strings.NewReader(stream[at:])))
		}
	}
	for i, reader := range readers {
		r := bufio.NewReader(reader)
		for _, want := range []string{"one\r", long, "three", ""} {
			if got, err := ReadFrame(r, len(long)); err != nil || string(got) != want {
				t.Fatalf("reader %d: frame %.20q, %v; want %.20q", i, got, err, want)
			}
		}
		if _, err := ReadFrame(r, 1); err != io.EOF {
			t.Fatalf("reader %d: end of the stream = %v", i, err)
		}
	}
}

func TestReadFrameRefusals(t *testing.T) {
	r := bufio.NewReader(strings.NewReader("\x0b" + strings.Repeat("x", 10_000) + "\x1c\r\x0bnext\x1c\r\x0bcut"))
	for _, want := range []struct {
		content string
		err     error
	}{{"xxxx", ErrFrameTooLarge}, {"next", nil}, {"", io.ErrUnexpectedEOF}} {
		if got, err := ReadFrame(r, 4); string(got) != want.content || !errors.Is(err, want.err) {
			t.Errorf("ReadFrame = %q, %v; want %q, %v", got, err, want.content, want.err)
		}
	}
	if _, err := ReadFrame(bufio.NewReader(strings.NewReader(testHeader)), 100); !errors.Is(err, ErrNotFramed) {
		t.Errorf("a message without a frame gave %v", err)
	}
}

type writes []string

func (w *writes) Write(p []byte) (int, error) {
	*w = append(*w, string(p))
	return len(p), nil
}

func TestHL7Behaviour02OneWrite(t *testing.T) {
	var got writes
	if err := WriteFrame(&got, []byte("MSH\r")); err != nil || !slices.Equal(got, writes{"\x0bMSH\r\x1c\r"}) {
		t.Errorf("writes = %q, %v", got, err)
	}
}
