//go:build full

package dicomsvc_test

import (
	"bytes"
	"context"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest/corpus"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// referred returns the study under which an object names each series to which it refers.
func referred(d *dicom.Dataset) map[string]string {
	found := map[string]string{}
	var look func(d *dicom.Dataset, study string)
	look = func(d *dicom.Dataset, study string) {
		for _, el := range d.Elements {
			for _, item := range el.Items {
				switch el.Tag {
				case dicom.OriginalAttributesSequence:
				case dicom.ReferencedSeriesSequence, dicom.RTReferencedSeriesSequence:
					found[item.String(dicom.SeriesInstanceUID)] = study
				case dicom.RTReferencedStudySequence:
					look(item, item.String(dicom.ReferencedSOPInstanceUID))
				default:
					if uid := item.String(dicom.StudyInstanceUID); uid != "" {
						look(item, uid)
					} else {
						look(item, study)
					}
				}
			}
		}
	}
	look(d, d.String(dicom.StudyInstanceUID))
	return found
}

// faults returns what dciodvfy finds wrong in an object.
func faults(t *testing.T, b []byte, syntax string) map[string]bool {
	t.Helper()
	d := decoded(t, b, syntax)
	file := dicom.AppendMeta(nil, d.String(dicom.SOPClassUID), d.String(dicom.SOPInstanceUID), syntax, "1.2.3", "TEST", "")
	path := filepath.Join(t.TempDir(), "object.dcm")
	if err := os.WriteFile(path, append(file, b...), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("dciodvfy", path).CombinedOutput()
	if len(out) == 0 {
		t.Fatalf("dciodvfy (apt-get install dicom3tools): %v", err)
	}
	found := map[string]bool{}
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, "Error") {
			found[line] = true
		}
	}
	return found
}

// TestReferencesFollowMovedSeries: real reports, segmentations, structure sets and presentation states name the study that shows the series to which they refer
// now, whether that was moved, they were, or both; and once the study is another patient's nothing in them names the first one.
func TestReferencesFollowMovedSeries(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"highdicom/sr_document.dcm", "dcmqi/sr.dcm", "dcmqi/liver.dcm", "highdicom/seg_image_ct_binary.dcm", "dicompyler-core/rtss.dcm", "dcmtk/gsps.dcm", "pydicom-data/parametric_map_float.dcm", "highdicom/sm_annotations.dcm"} {
		t.Run(filepath.Base(name), func(t *testing.T) {
			b := corpus.Read(t, name)
			s := newSolo(t)
			ctx := context.Background()
			_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(b))
			if err != nil {
				t.Fatal(err)
			}
			var stored bytes.Buffer
			if _, err := stored.ReadFrom(body); err != nil {
				t.Fatal(err)
			}
			d := decoded(t, stored.Bytes(), syntax)
			study, own, sop := d.String(dicom.StudyInstanceUID), d.String(dicom.SeriesInstanceUID), d.String(dicom.SOPInstanceUID)
			person, id := d.String(dicom.PatientName), d.String(dicom.PatientID)
			refers := slices.Sorted(maps.Keys(referred(d)))
			if len(refers) == 0 {
				t.Fatal("the file refers to nothing")
			}
			images := refers[0]
			if images == own { // as a report in the series of its images
				own = ""
			}
			put := func(b []byte, syntax string) {
				t.Helper()
				if _, err := s.archive.Put(ctx, ingest.PutRequest{Principal: anyone, TransferSyntaxUID: syntax, Body: bytes.NewReader(b)}); err != nil {
					t.Fatal(err)
				}
			}
			put(stored.Bytes(), syntax)
			put(object(t, study, images, "1.2.3.4.5", 1000, id), dicom.ExplicitVRLittleEndian)
			eventually(t, "everything is in the catalog", func() bool { return s.archive.Backlog().Waiting() == 0 })
			now := func() []byte {
				t.Helper()
				got := s.get(query.Selection{SOPInstanceUIDs: []string{sop}})
				if len(got) != 1 {
					t.Fatalf("%d objects", len(got))
				}
				return got[0]
			}
			correct := func(c catalog.Correction, values map[string]string) {
				t.Helper()
				c.Why = "test"
				if _, err := s.archive.Correct(ctx, adminPerson, curate.Decision{New: true, Correction: c, Values: values}); err != nil {
					t.Fatal(err)
				}
			}
			check := func(what string, b []byte, images, others string) {
				t.Helper()
				d := decoded(t, b, syntax)
				got := referred(d)
				if d.String(dicom.SOPClassUID) == "1.2.840.10008.5.1.4.1.1.11.1" { // its images are in its study, or it shows nothing
					images = d.String(dicom.StudyInstanceUID)
				}
				for _, series := range refers {
					want := others
					if series == refers[0] {
						want = images
					}
					if got[series] != want {
						t.Errorf("%s: series %s is referred to in study %q, want %q", what, series, got[series], want)
					}
				}
			}
			before := faults(t, stored.Bytes(), syntax)
			correct(catalog.Correction{Kind: catalog.MoveSeries, Study: study, Series: images, ToUID: "1.2.9"}, nil)
			check("images moved", now(), "1.2.9", study)
			if own != "" {
				correct(catalog.Correction{Kind: catalog.MoveSeries, Study: study, Series: own, ToUID: "1.2.9"}, nil)
				check("both moved", now(), "1.2.9", study)
			}
			correct(catalog.Correction{Kind: catalog.MoveStudy, Study: "1.2.9", To: catalog.PatientKey{ID: "RIGHT"}}, map[string]string{"PatientName": "Right^Person"})
			after := now()
			if bytes.Contains(after, []byte(person)) || decoded(t, after, syntax).String(dicom.PatientName) != "Right^Person" {
				t.Errorf("of another patient now, and it names %q", person)
			}
			for line := range faults(t, after, syntax) {
				if !before[line] {
					t.Errorf("dciodvfy found nothing like this in the file: %s", line)
				}
			}
		})
	}
}
