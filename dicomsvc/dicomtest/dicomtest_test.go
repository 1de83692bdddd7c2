package dicomtest

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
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

var update = flag.Bool("update", false, "rewrite the files in testdata/samples")

const samplesDir = "../../testdata/samples"

// samples are the generated files that the repository keeps for the commands in the README.
var samples = []string{"ct-small.dcm", "dx.dcm", "mr-epi-001.dcm", "sr-basic.dcm"}

func TestSamplesAreGenerated(t *testing.T) {
	for _, name := range samples {
		path, want := filepath.Join(samplesDir, name), Bytes(t, name)
		if *update {
			if err := os.WriteFile(path, want, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s differs from the generated object (%v): run this test with -update", path, err)
		}
	}
	if found, err := filepath.Glob(samplesDir + "/*.dcm"); err != nil || len(found) != len(samples) {
		t.Errorf("%s must hold only %v, and it holds %v (%v)", samplesDir, samples, found, err)
	}
}
