package transform

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
)

// TestFrameAttributesAreCut: of an instance of five frames, what is said of each frame and of the time between them follows the frames that are left.
func TestFrameAttributesAreCut(t *testing.T) {
	pointers := func(tags ...dicom.Tag) dicom.Element {
		el := dicom.Element{Tag: dicom.FrameIncrementPointer, VR: dicom.AT}
		for _, tag := range tags {
			el.Value = append(el.Value, tagBytes(tag)...)
		}
		return el
	}
	for _, tt := range []struct {
		frames                 []int
		step, vector, pointers string
	}{
		{[]int{1, 2, 3}, "40", "[]", "[00181063 00540010]"},
		{[]int{0, 2, 4}, "80", "[]", "[00181063 00540010]"},
		{[]int{0, 1, 4}, "", "[0 40 120]", "[00181065 00540010]"},
		{[]int{3}, "40", "[]", "[00181063 00540010]"},
	} {
		d := dicom.ItemWith(dicom.FrameTime, "40.0", dicom.SOPInstanceUID, "1.2.3")
		d.Set(pointers(dicom.FrameTime, dicom.EnergyWindowVector))
		d.Set(dicom.Element{Tag: dicom.EnergyWindowVector, VR: dicom.US, Value: []byte{0, 0, 1, 0, 2, 0, 3, 0, 4, 0}})
		var groups []*dicom.Dataset
		for i := range 5 {
			groups = append(groups, dicom.ItemWith(dicom.FrameComments, fmt.Sprint(i)))
		}
		dicom.SetItems(d, dicom.PerFrameFunctionalGroupsSequence, groups...)
		describeFrames(d, "1.2.3", "1.2.4", dicom.Element{Tag: dicom.SimpleFrameList, VR: dicom.UL}, tt.frames, 5)
		var left, energies []int
		for i, item := range d.Get(dicom.PerFrameFunctionalGroupsSequence).Items {
			n, _ := item.Int(dicom.FrameComments)
			left = append(left, n)
			energies = append(energies, int(d.Get(dicom.EnergyWindowVector).Value[2*i]))
		}
		var to []string
		for at := range slices.Chunk(d.Get(dicom.FrameIncrementPointer).Value, 4) {
			to = append(to, dicom.NewTag(binary.LittleEndian.Uint16(at), binary.LittleEndian.Uint16(at[2:])).Hex())
		}
		if !slices.Equal(left, tt.frames) || !slices.Equal(energies, tt.frames) || d.String(dicom.FrameTime) != tt.step && len(tt.frames) > 1 ||
			fmt.Sprint(d.Strings(dicom.FrameTimeVector)) != tt.vector || fmt.Sprint(to) != tt.pointers {
			t.Errorf("%v: items %v, vector %v, Frame Time %q, Frame Time Vector %q, pointers %v", tt.frames, left, energies, d.String(dicom.FrameTime), d.Strings(dicom.FrameTimeVector), to)
		}
	}

	d := dicom.ItemWith(dicom.ContentDate, "20260301", dicom.ContentTime, "235959.5")
	for _, at := range []string{"20260301235959.500000", "20260302000001+0100"} {
		item := new(dicom.Dataset)
		dicom.SetItems(item, dicom.FrameContentSequence, dicom.ItemWith(dicom.FrameReferenceDateTime, at))
		dicom.AddItem(d, dicom.PerFrameFunctionalGroupsSequence, item)
	}
	if got := FrameTimes(d, 2); !slices.Equal(got, []float64{0, 1500}) {
		t.Errorf("frames by their own times are at %v ms, want 0 and 1500", got)
	}
}
