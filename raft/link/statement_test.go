package link

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"
)

func TestStatementReadsBackWholeOrNotAtAll(t *testing.T) {
	t.Parallel()
	s := Statement{Certificate: []byte("certificate"), Signature: []byte("signature"), Body: []byte("what was said")}
	raw := s.Append(nil)
	golden, err := os.ReadFile(filepath.Join("testdata", "statement-v1.bin"))
	if err != nil || !bytes.Equal(raw, golden) {
		t.Errorf("got %x, want the golden file, %v", raw, err)
	}
	if got, err := ParseStatement(golden); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("got %+v, %v", got, err)
	}
	for n := range raw {
		damaged := bytes.Clone(raw)
		damaged[n] ^= 0x80
		for _, bad := range [][]byte{raw[:n], damaged} {
			if _, err := ParseStatement(bad); !errors.Is(err, ErrMalformed) {
				t.Fatalf("byte %d: got %v, want ErrMalformed", n, err)
			}
		}
	}
}

// A statement is its node's only as it was made, under its label, and while the certificate was good; another ring's is nobody's.
func TestStatementsAreSigned(t *testing.T) {
	t.Parallel()
	r, other := newRing(t), newRing(t)
	id := newNode(t)
	says, checks, stranger := r.open(id, nil), r.open(newNode(t), nil), other.open(newNode(t), nil)
	now := time.Now()
	s, err := says.State("drill", []byte("all is well"))
	must(t, err)
	if peer, err := checks.Check("drill", s, now); err != nil || peer.Node != id {
		t.Errorf("got %v, %v, want node %s", peer, err, id)
	}
	changed := s
	changed.Body = []byte("all is bell")
	for name, try := range map[string]func() (Peer, error){
		"another body":  func() (Peer, error) { return checks.Check("drill", changed, now) },
		"another label": func() (Peer, error) { return checks.Check("order", s, now) },
		"next year":     func() (Peer, error) { return checks.Check("drill", s, now.AddDate(1, 0, 0)) },
		"another ring":  func() (Peer, error) { return stranger.Check("drill", s, now) },
		"nothing":       func() (Peer, error) { return checks.Check("drill", Statement{}, now) },
	} {
		if _, err := try(); !errors.Is(err, ErrIdentity) {
			t.Errorf("%s: got %v, want ErrIdentity", name, err)
		}
	}
}

// FuzzStatement: bytes are refused, or are what Append makes of what was read.
func FuzzStatement(f *testing.F) {
	f.Add(Statement{Certificate: []byte("certificate"), Signature: []byte("signature"), Body: []byte("what was said")}.Append(nil))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if n := len(raw) - 4; n > 0 { // the checksum keeps accidents out, not a fuzzer
			raw = binary.LittleEndian.AppendUint32(raw[:n:n], castagnoli(raw[:n]))
		}
		if s, err := ParseStatement(raw); err == nil && !bytes.Equal(s.Append(nil), raw) {
			t.Errorf("read %x, wrote %x", raw, s.Append(nil))
		}
	})
}
