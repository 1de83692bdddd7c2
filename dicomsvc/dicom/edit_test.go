package dicom

import (
	"slices"
	"testing"
)

// storedEdits is the value of EditsTag as edition 7 stores it.
const storedEdits = `{"action":"set","attribute":"ViewPosition","value":"PA","instance":"1.2"}
{"action":"replace","attribute":"00204000","pattern":"a(.)","value":"${1}"}
`

func TestStoredEditsKeepTheirFormat(t *testing.T) {
	edits, err := DecodeEdits([]byte(storedEdits+"\n"+storedEdits), "1.2")
	if err != nil || len(edits) != 4 || string(EditsElement(edits[:2]).Value) != storedEdits+"\n"[:len(storedEdits)%2] {
		t.Fatalf("got %+v, %v", edits, err)
	}
	if others, _ := DecodeEdits([]byte(storedEdits), "1.3"); !slices.Equal(others, edits[1:2]) {
		t.Errorf("another instance gets %+v", others)
	}
}

func TestEditCopiesAPrivateValueWithoutAVR(t *testing.T) {
	d := ItemWith(SpecificCharacterSet, "ISO_IR 100")
	d.Set(Element{Tag: 0x00091001, VR: UN, Value: []byte("S\xfcd ")})
	if err := (Edit{Action: EditCopy, Attribute: "StationName", From: "00091001"}).Apply(d, nil); err != nil || d.String(StationName) != "Süd" {
		t.Errorf("got %q, %v", d.String(StationName), err)
	}
}

func FuzzEdits(f *testing.F) {
	f.Add([]byte(storedEdits))
	f.Fuzz(func(t *testing.T, value []byte) {
		edits, _ := DecodeEdits(value, "1.2")
		d := ItemWith(ImageComments, "abc")
		for _, e := range edits {
			if before := d.Len(); e.Apply(d, nil) != nil && d.Len() != before {
				t.Errorf("the failed edit %+v has changed the data set", e)
			}
		}
	})
}
