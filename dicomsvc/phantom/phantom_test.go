package phantom

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
)

func written(t *testing.T, o Object) []byte {
	t.Helper()
	var file bytes.Buffer
	if err := o.Write(&file); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func named(t *testing.T, name string) Object {
	t.Helper()
	objects := Objects()
	i := slices.IndexFunc(objects, func(o Object) bool { return o.Name == name })
	if i < 0 {
		t.Fatalf("no object is named %s", name)
	}
	return objects[i]
}

// The archive's own scanner, which shares no code with the writer, reads every object.
func TestStudiesAndPatients(t *testing.T) {
	counts, people, seen := map[string]int{}, map[string]string{}, map[string]bool{}
	for _, o := range Objects() {
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(written(t, o)))
		if err != nil {
			t.Fatalf("%s: %v", o.Name, err)
		}
		header, err := dicom.NewScanner(body, syntax, dicom.Limits{}).Header()
		if err != nil {
			t.Fatalf("%s: %v", o.Name, err)
		}
		facts, err := dicom.ExtractFacts(header)
		if err != nil {
			t.Fatalf("%s: %v", o.Name, err)
		}
		if seen[o.Name] || seen[facts.SOPInstanceUID] {
			t.Errorf("%s repeats a name or a SOP Instance UID", o.Name)
		}
		seen[o.Name], seen[facts.SOPInstanceUID] = true, true
		who := facts.Issuer + " " + facts.PatientID
		people[who] = header.String(dicom.PatientName)
		counts[fmt.Sprint(who, " ", header.String(dicom.StudyDate), " ", header.String(dicom.Modality))] += facts.Frames
	}
	want := map[string]int{
		"NORTH 100001 20250314 CT": 112, "NORTH 100001 20250314 SR": 1, "NORTH 100001 20230602 CT": 33,
		"NORTH 100002 20250311 MR": 40, "NORTH 100003 20250312 DX": 1, "SOUTH 100003 20250313 US": 24,
	}
	if fmt.Sprint(counts) != fmt.Sprint(want) {
		t.Errorf("frames: got %v, want %v", counts, want)
	}
	if people["NORTH 100003"] == people["SOUTH 100003"] {
		t.Errorf("the shared Patient ID belongs to one person: %v", people)
	}
}

func TestSameBytesEachTime(t *testing.T) {
	for _, name := range []string{"head-ct/1-063.dcm", "head-ct/2-001.dcm", "brain-mr/2-008.dcm", "chest-radiograph/1-001.dcm", "heart-ultrasound/1-001.dcm"} {
		if !bytes.Equal(written(t, named(t, name)), written(t, named(t, name))) {
			t.Errorf("%s differs between two writes", name)
		}
	}
}

// The test finds each pixel through the file's geometry, as a viewer does.
func TestHounsfieldValuesAtLandmarks(t *testing.T) {
	for _, c := range []struct {
		what, name string
		at         point
		low, high  float64
	}{
		{"air", "head-ct/1-063.dcm", point{100, 0, 15}, -1020, -980},
		{"skull", "head-ct/1-063.dcm", point{63.5, 4, 15}, 700, 1400},
		{"haemorrhage", "head-ct/1-063.dcm", point{25, -6, 15}, 60, 80},
		{"the same place earlier", "head-ct-earlier/1-020.dcm", point{25, -6, 17}, 22, 45},
		{"thalamus", "head-ct/1-060.dcm", point{-11, 10, 10.5}, 33, 46},
		{"white matter", "head-ct/1-079.dcm", point{-22, 0, 39}, 20, 33},
		{"ventricle", "head-ct/1-072.dcm", point{-9, 6, 28.5}, -3, 15},
		{"eye", "head-ct/1-038.dcm", point{32, -69, -22.5}, 0, 20},
		{"maxillary sinus", "head-ct/1-017.dcm", point{29, -55, -54}, -1020, -980},
	} {
		file := written(t, named(t, c.name))
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		header, err := dicom.NewScanner(body, syntax, dicom.Limits{}).Header()
		if err != nil {
			t.Fatal(err)
		}
		var corner point
		var spacing, intercept float64
		numbers := append(header.Strings(dicom.NewTag(0x20, 0x32)), header.Strings(dicom.NewTag(0x28, 0x30))[0], header.String(dicom.NewTag(0x28, 0x1052)))
		for i, into := range []*float64{&corner.x, &corner.y, &corner.z, &spacing, &intercept} {
			if _, err := fmt.Sscan(numbers[i], into); err != nil {
				t.Fatal(err)
			}
		}
		column, row := int((c.at.x-corner.x)/spacing+0.5), int((c.at.y-corner.y)/spacing+0.5)
		data := file[len(file)-2*sliceSide*sliceSide:]
		value := float64(binary.LittleEndian.Uint16(data[2*(row*sliceSide+column):])) + intercept
		if corner.z != c.at.z || value < c.low || value > c.high {
			t.Errorf("%s: %v HU at z = %v, want %v to %v HU at z = %v", c.what, value, corner.z, c.low, c.high, c.at.z)
		}
	}
}

type fullDisk struct{ room int }

var errFull = errors.New("disk full")

func (d *fullDisk) Write(p []byte) (int, error) {
	if d.room -= len(p); d.room < 0 {
		return 0, errFull
	}
	return len(p), nil
}

func TestWriteReportsAFullDisk(t *testing.T) {
	for _, room := range []int{0, 600, 100_000} {
		if err := named(t, "head-ct/1-001.dcm").Write(&fullDisk{room}); !errors.Is(err, errFull) {
			t.Errorf("with room for %d bytes: %v", room, err)
		}
	}
}
