package hl7

import (
	"bufio"
	"bytes"
	"errors"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf8"
)

// FuzzMessage checks that any input gets an acknowledgement that fits into a frame, and that every
// value of a parsed message can be read as valid text.
func FuzzMessage(f *testing.F) {
	f.Add([]byte(testHeader + "\rPID|1||7^^^H&1.2&ISO~\"\"||Roe^Al\\X41\\\\.sp2\\||19700101120000.5+0100|M"))
	f.Add([]byte("MSH@~&#\\@A@@@@@@ADT~A01@C2@P@2.3@@@AL@@@GB18030\nPID@\x96|"))
	f.Add([]byte(testHeader + "||||||~ISO IR87\rPID|\x1b$BF|K\\\x1b(B"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		m, err := Parse(raw, Defaults{Zone: time.UTC})
		answer := Answer{ControlID: "A1"}
		if err != nil && !errors.As(err, &answer.Fault) {
			t.Fatalf("error %v is no Fault", err)
		}
		if ack := Ack(m, answer); bytes.ContainsAny(ack, "\x0b\x1c") || !bytes.Contains(ack, []byte("\rMSA|")) {
			t.Fatalf("ACK %q", ack)
		}
		if err != nil {
			return
		}
		for _, s := range m.Segments {
			for n := range 20 {
				v := s.Field(n)
				at, _ := v.Time()
				_, _, _ = at.In(time.UTC).TM(), v.Identifiers(), v.Empty()
				if text := v.Text() + v.PersonName() + v.StaffName() + v.Sex() + v.Encoded(); !utf8.ValidString(text) {
					t.Fatalf("%s-%d gives invalid text %q", s.Name, n, text)
				}
			}
		}
	})
}

// FuzzFrame checks that frames do not depend on how the stream is cut.
func FuzzFrame(f *testing.F) {
	f.Add([]byte("\x0bone\x1c\r\x00\x0ba frame that is over the limit\x1c\x0bcut"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		const limit = 20
		whole := bufio.NewReader(bytes.NewReader(stream))
		cut := bufio.NewReaderSize(iotest.OneByteReader(bytes.NewReader(stream)), 16)
		for {
			want, wantErr := ReadFrame(whole, limit)
			got, err := ReadFrame(cut, limit)
			if !bytes.Equal(got, want) || err != wantErr || len(got) > limit {
				t.Fatalf("cut stream: %q, %v; whole stream: %q, %v", got, err, want, wantErr)
			}
			if err != nil && err != ErrFrameTooLarge {
				return
			}
		}
	})
}
