package pixel

import (
	"encoding/binary"
	"errors"
	"testing"

	"osteon/dicomsvc/dicom"
)

// TestRLEOfSingleBits: pixels of 1 bit are decoded from a byte each (PS3.5 §G.2), and from packed bytes.
//
// Behaviour 37.
func TestRLEOfSingleBits(t *testing.T) {
	f := Format{Rows: 3, Columns: 11, Samples: 1, BitsAllocated: 1, BitsStored: 1, Photometric: Monochrome2}
	padded, packed := make([]byte, 33), make([]byte, 5)
	for i := range padded {
		if i%3 == 0 || i > 25 {
			padded[i] = 1
			packed[i/8] |= 1 << (i % 8)
		}
	}
	frame := func(segment []byte) []byte {
		b := make([]byte, rleHeaderBytes)
		binary.LittleEndian.PutUint32(b, 1)
		binary.LittleEndian.PutUint32(b[4:], rleHeaderBytes)
		if b = appendPackBits(b, segment); len(b)%2 == 1 {
			b = append(b, 0)
		}
		return b
	}
	for _, segment := range [][]byte{padded, packed} {
		got, err := Codecs{}.Decode(t.Context(), Source{Syntax: dicom.RLELossless}, f, frame(segment))
		if err != nil {
			t.Errorf("%d bytes: %v", len(segment), err)
			continue
		}
		for i, v := range got.Samples {
			if v != int32(padded[i]) {
				t.Errorf("%d bytes: pixel %d is %d, want %d", len(segment), i, v, padded[i])
			}
		}
	}
	for _, n := range []int{4, 7, 32} {
		if _, err := (Codecs{}).Decode(t.Context(), Source{Syntax: dicom.RLELossless}, f, frame(padded[:n])); !errors.Is(err, ErrMalformed) {
			t.Errorf("%d bytes for %d pixels: %v", n, len(padded), err)
		}
	}
}
