package dicom

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func sectionsOf(b []byte) Sections {
	return func(off, n int64) io.Reader { return io.NewSectionReader(bytes.NewReader(b), off, n) }
}

// withGroups encodes a data set in Latin-1 whose frames each have a comment with their number.
func withGroups(t testing.TB, frames int, syntax string) []byte {
	t.Helper()
	d := &Dataset{}
	d.SetStrings(SpecificCharacterSet, "ISO_IR 100")
	groups := make([]*Dataset, frames)
	for i := range groups {
		content := &Dataset{}
		content.Set(Element{Tag: FrameComments, VR: LT, Value: fmt.Appendf(nil, "\xe4%05d", i)})
		content.SetInt(FrameAcquisitionNumber, i)
		groups[i] = &Dataset{}
		groups[i].Set(Element{Tag: FrameContentSequence, VR: SQ, Items: []*Dataset{content}})
	}
	d.Set(Element{Tag: PerFrameFunctionalGroupsSequence, VR: SQ, Items: groups})
	b, err := d.Encode(nil, syntax)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestStreamedGroupsEqualHeldOnes(t *testing.T) {
	const frames = 2000
	for _, syntax := range []string{ExplicitVRLittleEndian, ImplicitVRLittleEndian, ExplicitVRBigEndian} {
		b := withGroups(t, frames, syntax)
		held, err := NewScanner(bytes.NewReader(b), syntax, Limits{}).Header()
		if err != nil || len(held.Get(PerFrameFunctionalGroupsSequence).Items) != frames {
			t.Fatalf("%s: the default limits do not hold %d items: %v", syntax, frames, err)
		}
		lean, err := NewScanner(bytes.NewReader(b), syntax, Limits{FrameGroupElements: 10}).Header()
		if err != nil {
			t.Fatal(err)
		}
		want, _ := AppendJSON(nil, held, nil)
		for _, d := range []*Dataset{lean, lean.Clone()} {
			if d != lean {
				d.ToUTF8()
			}
			var got bytes.Buffer
			if err := WriteJSON(&got, d, nil, sectionsOf(b)); err != nil || !bytes.Equal(got.Bytes(), want) {
				t.Errorf("%s: %d bytes of JSON differ from the %d of held items: %v", syntax, got.Len(), len(want), err)
			}
		}
		groups := lean.Get(PerFrameFunctionalGroupsSequence)
		if !groups.Streamed() || groups.ItemCount() != frames {
			t.Fatalf("%s: streamed %v, %d items", syntax, groups.Streamed(), groups.ItemCount())
		}
		groups.SelectItems([]int{0, 777, frames - 1})
		for i, want := range []string{"ä00000", "ä00777", "ä01999"} {
			item, err := lean.ItemAt(groups, i, func(off, n int64) io.Reader {
				if n > itemMarkBytes+100 {
					t.Errorf("%s: %d bytes are read for one item", syntax, n)
				}
				return sectionsOf(b)(off, n)
			})
			if err != nil || item.Get(FrameContentSequence).Items[0].String(FrameComments) != want {
				t.Errorf("%s: item %d is not %q: %v", syntax, i, want, err)
			}
		}
	}
}

func TestBudgetFrameGroups(t *testing.T) {
	item := AppendElementHeader(nil, true, false, Item, 0, 0)
	for n, want := range map[int]error{frameGroupsMax: nil, frameGroupsMax + 1: ErrLimit} {
		head := AppendElementHeader(nil, true, false, PerFrameFunctionalGroupsSequence, SQ, uint32(8*n))
		stream := io.MultiReader(bytes.NewReader(head), &repeated{b: bytes.Repeat(item, 1024), n: n / 1024}, &repeated{b: item, n: n % 1024})
		err := NewScanner(stream, ExplicitVRLittleEndian, Limits{FrameGroupElements: 10}).Rest()
		if !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), "more than 4194304 items") {
			t.Errorf("%d items: got %v, want %v", n, err, want)
		}
	}
	head := AppendElementHeader(nil, true, false, PerFrameFunctionalGroupsSequence, SQ, frameGroupBytesMax+2)
	if err := restOf(bytes.NewReader(head)); !errors.Is(err, ErrLimit) || !strings.Contains(err.Error(), "more than 2147483648 bytes") {
		t.Errorf("a declared length over the limit: %v", err)
	}
}

func TestContentDigestCoversGroups(t *testing.T) {
	digest := func(b []byte, syntax string) [32]byte {
		sum, err := ContentDigest(bytes.NewReader(b), syntax)
		if err != nil {
			t.Fatal(err)
		}
		return sum
	}
	b := withGroups(t, 50, ExplicitVRLittleEndian)
	want := digest(b, ExplicitVRLittleEndian)
	if digest(withGroups(t, 50, ImplicitVRLittleEndian), ImplicitVRLittleEndian) != want {
		t.Error("another encoding has another digest")
	}
	if digest(bytes.Replace(b, []byte("00031"), []byte("00013"), 1), ExplicitVRLittleEndian) == want {
		t.Error("a changed item has the same digest")
	}
}

// FuzzStreamedGroups: items that the scanner accepted and left in the stream can all be read back.
func FuzzStreamedGroups(f *testing.F) {
	f.Add(withGroups(f, 3, ExplicitVRLittleEndian), true)
	f.Add(withGroups(f, 3, ImplicitVRLittleEndian), false)
	f.Fuzz(func(t *testing.T, b []byte, explicit bool) {
		syntax := ImplicitVRLittleEndian
		if explicit {
			syntax = ExplicitVRLittleEndian
		}
		d, err := NewScanner(bytes.NewReader(b), syntax, Limits{FrameGroupElements: 1}).Header()
		if err != nil {
			checkKind(t, err)
			return
		}
		if err := WriteJSON(io.Discard, d, nil, sectionsOf(b)); err != nil {
			t.Fatal(err)
		}
	})
}
