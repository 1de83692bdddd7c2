package retrieve

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"

	"osteon/dicomsvc/compressor"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

func newCopier(compresses bool) *Copier {
	return &Copier{Pace: func(int) error { return nil }, Compressor: &compressor.Compressor{
		Off: !compresses, Reached: func(int) bool { return true }, Stats: new(load.Stats), Log: slog.New(slog.DiscardHandler),
	}}
}

// sealable is a data set that a test copies into a pack.
type sealable struct {
	data   []byte
	syntax string
}

// from returns the data set as an object with the given stored bytes.
func (s sealable) from(t *testing.T, stored []byte) *Object {
	in := catalog.Instance{Size: int64(len(s.data)), Digest: sha256.Sum256(s.data), TransferSyntaxUID: s.syntax}
	return NewObject(t.Context(), catalog.Located{Instance: in}, inMemory(stored))
}

func (s sealable) copy(t *testing.T, c *Copier, stored []byte) (written, description []byte) {
	t.Helper()
	var out bytes.Buffer
	description, err := c.Copy(&out, streamed(s.from(t, stored)))
	if err != nil {
		t.Fatal(err)
	}
	var again bytes.Buffer
	p := c.Prepare(s.from(t, stored))
	defer p.Close()
	if got, err := c.Copy(&again, p); err != nil || !bytes.Equal(got, description) || !bytes.Equal(again.Bytes(), out.Bytes()) {
		t.Fatalf("reading ahead changes the copy or its description: %v", err)
	}
	return out.Bytes(), description
}

// streamed returns o as Prepare returns an object that is too large to read ahead.
func streamed(o *Object) *Prepared { return &Prepared{object: o} }

// slope returns an image that the pixel method shrinks and zstd does not. A private value of
// headerBytes comes before its pixels.
func slope(t *testing.T, headerBytes int) sealable {
	const side = 512
	d := new(dicom.Dataset)
	d.SetStrings(dicom.SOPInstanceUID, "1.2.3")
	d.Set(dicom.Element{Tag: dicom.NewTag(0x0009, 0x1001), VR: dicom.OB, Value: make([]byte, headerBytes)})
	d.SetInt(dicom.Rows, side)
	d.SetInt(dicom.Columns, side)
	d.SetInt(dicom.BitsAllocated, 16)
	var pixels []byte
	for y := range side {
		for x := range side {
			pixels = binary.LittleEndian.AppendUint16(pixels, uint16(x*x*x+y*y*y))
		}
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: pixels})
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	return sealable{b, dicom.ExplicitVRLittleEndian}
}

// An object has the same description and the same content, whichever form it has before and after
// sealing. A container is copied unchanged.
func TestCopierKeepsContentAndDescription(t *testing.T) {
	objects := map[string]sealable{
		"long header":     slope(t, 200_000),
		"overlong header": slope(t, 700_000),
		"malformed":       {bytes.Repeat([]byte{0xFE, 0xFF}, 200_000), dicom.ExplicitVRLittleEndian},
	}
	add := func(name string, file []byte) {
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(body)
		if err != nil {
			t.Fatal(err)
		}
		objects[name] = sealable{data, syntax}
	}
	for _, name := range dicomtest.Names() {
		add(name, dicomtest.Bytes(t, name))
	}
	off, on, decoding := newCopier(false), newCopier(true), newCopier(false)
	decoding.Decode = true
	for name, s := range objects {
		plain, want := s.copy(t, off, s.data)
		if undescribed := name == "overlong header" || name == "malformed"; !bytes.Equal(plain, s.data) || (want == nil) != undescribed {
			t.Errorf("%s: %d of %d bytes copied, description of %d bytes", name, len(plain), len(s.data), len(want))
		}
		container, got := s.copy(t, on, s.data)
		if len(container) == len(s.data) || !bytes.Equal(got, want) {
			t.Errorf("%s: compressing gives no container, or another description", name)
		}
		for _, c := range []*Copier{off, on} {
			if passed, got := s.copy(t, c, container); !bytes.Equal(passed, container) || !bytes.Equal(got, want) {
				t.Errorf("%s: copying changes the container or the description", name)
			}
		}
		if decoded, got := s.copy(t, decoding, container); !bytes.Equal(decoded, s.data) || !bytes.Equal(got, want) {
			t.Errorf("%s: decoding changes the data set or the description", name)
		}
	}
}

// The source hands over the whole object in one piece, long before the scanner reaches the pixels.
func TestCopierFindsThePixelsAfterAnyHeader(t *testing.T) {
	for _, header := range []int{2, 130_000, 700_000} {
		s := slope(t, header)
		if container, _ := s.copy(t, newCopier(true), s.data); len(container) > 40_000 {
			t.Errorf("header of %d bytes: container of %d bytes", header, len(container))
		}
	}
}

func TestCopierRefusesDamage(t *testing.T) {
	s, c := slope(t, 2), newCopier(true)
	container, _ := s.copy(t, c, s.data)
	flipped := func(b []byte, at int) []byte {
		b = bytes.Clone(b)
		b[at] ^= 1
		return b
	}
	other := sealable{flipped(s.data, len(s.data)/2), s.syntax}
	otherContainer, _ := other.copy(t, c, other.data)
	damaged := map[string][]byte{
		"plain copy": other.data, "container of another data set": otherContainer,
		"cut short": container[:len(container)-1], "too long": append(bytes.Clone(container), 0),
	}
	for at := len(container) - 1; at >= 0; at -= 97 {
		damaged[fmt.Sprint("byte ", at)] = flipped(container, at)
	}
	for name, stored := range damaged {
		for _, p := range []*Prepared{streamed(s.from(t, stored)), c.Prepare(s.from(t, stored))} {
			if _, err := c.Copy(io.Discard, p); !errors.Is(err, status.ErrCorrupt) {
				t.Errorf("%s: %v, want ErrCorrupt", name, err)
			}
			p.Close()
		}
	}
}

func TestCopierReturnsTheErrorOfThePack(t *testing.T) {
	s, full := slope(t, 2), errors.New("disk full")
	container, _ := s.copy(t, newCopier(true), s.data)
	for _, compresses := range []bool{false, true} {
		for _, stored := range [][]byte{s.data, container} {
			_, err := newCopier(compresses).Copy(writerFunc(func([]byte) error { return full }), streamed(s.from(t, stored)))
			if !errors.Is(err, full) {
				t.Errorf("compresses %t, %d bytes stored: %v", compresses, len(stored), err)
			}
		}
	}
}

// Pace runs after the source has delivered a piece and before the compressor has it.
func TestCopierRefusesAPieceThatChangesInMemory(t *testing.T) {
	s, c := slope(t, 2), newCopier(true)
	stored := bytes.Clone(s.data)
	c.Pace = func(int) error { stored[len(stored)/2] ^= 1; return nil }
	if _, err := c.Copy(io.Discard, c.Prepare(s.from(t, stored))); !errors.Is(err, status.ErrCorrupt) {
		t.Errorf("%v, want ErrCorrupt", err)
	}
}

// unreadableCopy is a stored copy whose reads fail.
type unreadableCopy struct {
	inMemory
	err error
}

func (u unreadableCopy) CopyRange(context.Context, io.Writer, int64, int64) error { return u.err }

func TestCopierReturnsTheErrorOfReadingAhead(t *testing.T) {
	s, c, lost := slope(t, 2), newCopier(true), errors.New("holder lost")
	container, _ := s.copy(t, c, s.data)
	o := NewObject(t.Context(), s.from(t, container).instance.located, unreadableCopy{container, lost})
	p := c.Prepare(o)
	defer p.Close()
	var out bytes.Buffer
	if _, err := c.Copy(&out, p); !errors.Is(err, lost) || out.Len() > 0 {
		t.Errorf("%v after %d bytes, want the error of the read and no bytes", err, out.Len())
	}
}
