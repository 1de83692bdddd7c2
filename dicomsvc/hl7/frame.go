package hl7

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

const (
	frameStart = 0x0b
	frameEnd   = 0x1c
)

var (
	// ErrFrameTooLarge means that a message is over the limit. The next frame can still be read.
	ErrFrameTooLarge = errors.New("the message is over the size limit")
	// ErrNotFramed means that the peer does not speak MLLP. The connection should be closed.
	ErrNotFramed = errors.New("the data is not an MLLP frame; send 0x0B before each message and 0x1C 0x0D after it, and check that both sides agree on TLS")
)

// ReadFrame returns the content of the next MLLP frame. It skips NULs and white space between
// frames, and returns at the end byte without waiting for the CR after it.
//
// If the content is longer than limit, ReadFrame reads the whole frame and returns its beginning
// with ErrFrameTooLarge, so that the caller can address a refusal. It returns io.EOF if the stream
// ends between frames, and io.ErrUnexpectedEOF if it ends inside one.
func ReadFrame(r *bufio.Reader, limit int) ([]byte, error) {
	if err := skipToFrame(r); err != nil {
		return nil, err
	}
	var content []byte
	tooLarge := false
	for {
		chunk, err := r.ReadSlice(frameEnd)
		switch {
		case err == nil:
			chunk = chunk[:len(chunk)-1]
		case errors.Is(err, io.EOF):
			return nil, io.ErrUnexpectedEOF
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		}
		if !tooLarge {
			content = append(content, chunk...)
			if tooLarge = len(content) > limit; tooLarge {
				content = bytes.Clone(content[:min(limit, headerBytesMax)])
			}
		}
		if err != nil {
			continue
		}
		if r.Buffered() > 0 {
			if next, _ := r.Peek(1); next[0] == '\r' {
				_, _ = r.Discard(1) // cannot fail: the byte is buffered
			}
		}
		if tooLarge {
			return content, ErrFrameTooLarge
		}
		return content, nil
	}
}

func skipToFrame(r *bufio.Reader) error {
	for range gapBytesMax {
		c, err := r.ReadByte()
		if err != nil || c == frameStart {
			return err
		}
		if c != 0 && c != '\r' && c != '\n' && c != ' ' && c != '\t' {
			break
		}
	}
	return ErrNotFramed
}

// WriteFrame writes a message as one MLLP frame. It makes one call to Write, because some peers
// read only once.
func WriteFrame(w io.Writer, message []byte) error {
	frame := make([]byte, 0, len(message)+3)
	frame = append(append(append(frame, frameStart), message...), frameEnd, '\r')
	_, err := w.Write(frame)
	return err
}
