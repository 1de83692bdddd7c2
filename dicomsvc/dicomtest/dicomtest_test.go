package dicomtest

import (
	"bytes"
	"testing"

	"osteon/dicomsvc/dicom"
)

func TestObjectsParseAndRepeat(t *testing.T) {
	instances := map[string]bool{}
	for _, name := range Names() {
		b := Bytes(t, name)
		if !bytes.Equal(b, Bytes(t, name)) {
			t.Errorf("%s differs between two calls", name)
		}
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(b))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		s := dicom.NewScanner(body, syntax, dicom.Limits{})
		header, err := s.Header()
		if err == nil {
			err = s.Rest()
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		facts, err := dicom.ExtractFacts(header)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if table := s.Frames(); table != nil && table.Len() != max(facts.Frames, 1) {
			t.Errorf("%s has %d frames, and its header says %d", name, table.Len(), facts.Frames)
		}
		instances[header.String(dicom.SOPInstanceUID)] = true
	}
	if len(instances) != len(Names()) {
		t.Errorf("%d objects have %d SOP Instance UIDs", len(Names()), len(instances))
	}
}
