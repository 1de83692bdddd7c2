package dicom

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

func TestTrailingZerosOfAnyCount(t *testing.T) {
	for _, syntax := range []string{ExplicitVRLittleEndian, ImplicitVRLittleEndian, ExplicitVRBigEndian} {
		for _, last := range []Tag{PixelData, EncapsulatedDocument} {
			d := &Dataset{Elements: []Element{{Tag: PatientID, VR: LO, Value: []byte("P1")}, {Tag: last, VR: OB, Value: []byte{1, 2}}}}
			whole, err := d.Encode(nil, syntax)
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 12, 300, 8*elementsMax + 10} {
				s := NewScanner(bytes.NewReader(append(whole, make([]byte, n)...)), syntax, Limits{})
				if n == 1 && syntax == ExplicitVRBigEndian && last != PixelData {
					if err := s.Rest(); !errors.Is(err, ErrTruncated) {
						t.Errorf("what may be the first byte of a tag: %v", err)
					}
				} else if err := s.Rest(); err != nil || s.Dataset().Len() != 2 || s.Offset() != int64(len(whole)+n) {
					t.Errorf("%s, %d zeros after %v: offset %d, %v", syntax, n, last, s.Offset(), err)
				}
			}
		}
	}
}

func TestTextInSequenceAttributeInImplicitVR(t *testing.T) {
	for _, text := range []string{"NO", "ANONYMISED BY A TOOL", "\x00\x00\x00\x00"} {
		b := append(AppendElementHeader(nil, false, false, DeidentificationMethodCodeSequence, 0, uint32(len(text))), text...)
		b = append(AppendElementHeader(b, false, false, StudyID, 0, 2), "S1"...)
		d, err := Decode(b, ImplicitVRLittleEndian, Limits{})
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if el := d.Get(DeidentificationMethodCodeSequence); el.VR != UN || string(el.Value) != text || d.String(StudyID) != "S1" {
			t.Errorf("%q was read as %+v", text, el)
		}
		if again, err := d.Encode(nil, ImplicitVRLittleEndian); err != nil || !bytes.Equal(again, b) {
			t.Errorf("%q is encoded differently: %v", text, err)
		}
	}
}

func TestEmptyFragmentsArePassedOver(t *testing.T) {
	for _, fragments := range []string{"aa,bb,", ",aa,bb", "aa,,bb", ",,aa,,,bb,,"} {
		b := append(AppendElementHeader(nil, true, false, NumberOfFrames, IS, 2), "2 "...)
		b = AppendElementHeader(b, true, false, PixelData, OB, undefinedLength)
		b = AppendElementHeader(b, true, false, Item, 0, 0)
		for data := range strings.SplitSeq(fragments, ",") {
			b = append(AppendElementHeader(b, true, false, Item, 0, uint32(len(data))), data...)
		}
		b = AppendElementHeader(b, true, false, SequenceDelimitationItem, 0, 0)
		s := NewScanner(bytes.NewReader(b), RLELossless, Limits{})
		if err := s.Rest(); err != nil {
			t.Fatal(err)
		}
		for i, want := range []string{"aa", "bb"} {
			extents, err := s.Frames().Frame(nil, i)
			var got []byte
			for _, e := range extents {
				got = append(got, b[e.Offset:e.Offset+e.Length]...)
			}
			if err != nil || string(got) != want {
				t.Errorf("%q: frame %d is %q, %v", fragments, i+1, got, err)
			}
		}
	}
}

func TestDecimalStringsInJSON(t *testing.T) {
	for value, want := range map[string]string{
		`0,5\-1,25E2\,5`: `[0.5,-1.25E2,0.5]`, `1,234.5\1,2,3`: `["1,234.5","1,2,3"]`,
		`-inf\+Inf\nan\none`: `["-Infinity","Infinity","NaN","none"]`,
	} {
		d := &Dataset{Elements: []Element{{Tag: WindowCenter, VR: DS, Value: []byte(value)}}}
		if got, err := AppendJSON(nil, d, nil); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s: got %s, %v; want %s", value, got, err, want)
		}
	}
}

func TestInfinityInJSONRoundTrips(t *testing.T) {
	for _, vr := range []string{"FL", "FD"} {
		want := `{"00091001":{"vr":"` + vr + `","Value":["Infinity","-Infinity","NaN",-1]}}`
		for _, text := range []string{want, strings.ReplaceAll(want, "Infinity", "Inf")} {
			d, err := ParseJSON([]byte(text), Limits{})
			if err != nil {
				t.Fatal(err)
			}
			if got, err := AppendJSON(nil, d, nil); err != nil || string(got) != want {
				t.Errorf("got %s, %v; want %s", got, err, want)
			}
		}
	}
}
