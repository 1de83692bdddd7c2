package main

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/export"
)

// exportedFiles returns the content of every file in a directory or a ZIP file, by name.
func exportedFiles(t *testing.T, path string) map[string][]byte {
	t.Helper()
	tree, files := os.DirFS(path), map[string][]byte{}
	if strings.HasSuffix(path, ".zip") {
		archive, err := zip.OpenReader(path)
		if err != nil {
			t.Fatal(err)
		}
		defer archive.Close()
		tree = archive
	}
	if err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name], err = fs.ReadFile(tree, name)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

func TestExportDeidentified(t *testing.T) {
	t.Parallel()
	r, dir := startRing(t, 1, 2), t.TempDir()
	slice := func(series int) instance {
		return encodedWith(noiseInstance(7654, series, 1, 4096, 1), dicom.ImageType, "ORIGINAL")
	}
	ct := slice(1)
	d := new(dicom.Dataset)
	report := instance{class: "1.2.840.10008.5.1.4.1.1.104.1", study: ct.study, series: ct.study + ".9", uid: ct.study + ".9.1", syntax: ct.syntax}
	for tag, value := range map[dicom.Tag]string{
		dicom.SOPClassUID: report.class, dicom.SOPInstanceUID: report.uid, dicom.StudyInstanceUID: report.study,
		dicom.SeriesInstanceUID: report.series, dicom.PatientID: "P7654", dicom.PatientName: "Test^Study7654", dicom.SeriesNumber: "9",
	} {
		d.SetStrings(tag, value)
	}
	d.Set(dicom.Element{Tag: dicom.EncapsulatedDocument, VR: dicom.OB, Value: []byte("%PDF-1.4")})
	report.data, _ = d.Encode(nil, report.syntax)
	for _, in := range []instance{ct, slice(2), report} {
		r.mustStore(r.nodes[0], in)
	}
	r.awaitStudy(r.nodes[0], ct.study)
	r.awaitApplied(r.nodes...)
	run := func(node, code int, line string) ran {
		t.Helper()
		got := osteon(t, append(strings.Fields(strings.NewReplacer("STUDY", ct.study, "DIR", dir).Replace(line)), "--dir", r.nodes[node].Dir)...)
		if got.code != code {
			t.Fatalf("osteon %s: exit code %d, want %d: %s%s", line, got.code, code, got.out, got.err)
		}
		return got
	}
	clean := func(name string, want int) map[string][]byte {
		t.Helper()
		files := exportedFiles(t, filepath.Join(dir, name))
		if len(files) != want {
			t.Errorf("%s has %q, want %d files", name, slices.Sorted(maps.Keys(files)), want)
		}
		for file, content := range files {
			for _, secret := range []string{ct.study, "P7654", "Study7654", "A7654", "20250102"} {
				if strings.Contains(file+string(content), secret) {
					t.Errorf("%s in %s has %s", file, name, secret)
				}
			}
		}
		return files
	}

	var answer struct {
		HeldBack []export.Held `json:"held_back"`
	}
	got := run(0, exitPartly, "export STUDY --deidentify --format dicomdir --out DIR/basic --json")
	if json.Unmarshal([]byte(got.out), &answer) != nil || len(answer.HeldBack) != 1 || answer.HeldBack[0].SeriesNumber != 9 {
		t.Errorf("the report is not listed as held back: %s", got.out)
	}
	wantReads(t, r.nodes[0].Dir, "/deidentified", ct.study+",P7654,success,2")
	run(1, exitPartly, "export STUDY --deidentify --format zip --out DIR/basic.zip")
	basic := clean("basic", 3)
	if !reflect.DeepEqual(basic, clean("basic.zip", 3)) {
		t.Error("two nodes de-identify the study differently")
	}
	names, err := r.nodes[1].admin().Pseudonym(t.Context(), ct.study, "basic")
	if err != nil || !bytes.Contains(basic["DICOMDIR"], []byte(names.PatientID)) || !bytes.Contains(basic["DICOMDIR"], []byte(`DICOM\S0000002\I0000002`)) {
		t.Errorf("the DICOMDIR lacks %+v or the second file: %v", names, err)
	}
	if !bytes.Contains(basic["DICOMDIR"], []byte("\x08\x00\x30\x00TM\x06\x00000000")) {
		t.Error("the DICOMDIR has no Study Time, which is required there")
	}
	if !bytes.HasSuffix(basic["DICOM/S0000001/I0000001"], ct.data[len(ct.data)-4096:]) {
		t.Error("the pixels have changed")
	}

	run(0, exitOK, "deidentify profile add trial --replace StudyID=TRIAL-1 --mask station=US1,size=8x8,region=8x2+0+0")
	got = run(1, exitOK, "deidentify profile set Trial --allow documents --keep (0008,103E) --json")
	if err := os.WriteFile(filepath.Join(dir, "trial.json"), []byte(got.out), 0o600); err != nil {
		t.Fatal(err)
	}
	got = run(0, exitOK, "deidentify profile add copy --file DIR/trial.json")
	for _, want := range []string{"StudyID=TRIAL-1", "station=US1,size=8x8,region=8x2+0+0", "documents", "(0008,103E)"} {
		if !strings.Contains(got.out, want) {
			t.Errorf("the copy of the profile lacks %s:\n%s", want, got.out)
		}
	}
	run(0, exitOK, "export --all --deidentify-profile trial --out DIR/all")
	for name := range clean("all", 5) {
		if strings.Contains(name, names.StudyUID) {
			t.Errorf("two profiles give the study the same UID: %s", name)
		}
	}
	if got = run(1, exitOK, "export --all --deidentify-profile trial --out DIR/all"); !strings.Contains(got.out, "1 were there already") {
		t.Errorf("the export was not resumed: %s", got.out)
	}

	run(0, exitOK, "export STUDY --format zip --out DIR")
	plain := exportedFiles(t, filepath.Join(dir, ct.study+".zip"))
	if len(plain) != 4 || !bytes.HasSuffix(plain["DICOM/S0000001/I0000001"], ct.data) || !bytes.Contains(plain["DICOMDIR"], []byte("P7654")) {
		t.Errorf("the plain ZIP has %q, or the original has changed", slices.Sorted(maps.Keys(plain)))
	}

	run(0, exitOK, "deidentify profile remove trial")
	run(0, exitNotFound, "export --all --deidentify-profile trial --out DIR/none")
	run(0, exitNotFound, "export 1.2.3 --deidentify --format zip --out DIR/none")
	run(0, exitUsage, "export STUDY --deidentify-profile= --out DIR/none")
	run(0, exitUsage, "export STUDY --deidentify --original --out DIR/none")
	run(0, exitUsage, "export STUDY --deidentify --with-issuer --out DIR/none")
	run(0, exitOK, "export STUDY --with-issuer --out DIR/issuer")
	run(0, exitUsage, "deidentify profile add bad --keep NoSuchAttribute")
	if _, err := os.Stat(filepath.Join(dir, "none")); err == nil {
		t.Error("a refused export made a directory")
	}
}

func TestAnEmptyProfileLetsNothingLeave(t *testing.T) {
	for _, line := range [][]string{
		{"export", "1.2.3", "--out", t.TempDir()}, {"share", "create", "1.2.3"}, {"study", "send", "1.2.3", "--to", "AI"},
		{"route", "add", "ai", "--when", "true", "--to", "AI"},
	} {
		var out, errs strings.Builder
		code := run(append(line, "--deidentify-profile", "", "--dir", t.TempDir()), &out, &errs)
		if code != exitUsage || !strings.Contains(errs.String(), "--deidentify-profile needs a name") {
			t.Errorf("%v: exit code %d: %s", line, code, errs.String())
		}
	}
}
