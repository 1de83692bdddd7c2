//go:build full

package deid

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/dicomtest/corpus"
)

// TestTableIsTheStandards compares the generated table with its source.
func TestTableIsTheStandards(t *testing.T) {
	t.Parallel()
	var rows []map[string]string
	must(0, json.Unmarshal(must(os.ReadFile(filepath.Join(corpus.Dir(t), "../standard/confidentiality_profile_attributes.json"))), &rows))
	columns := map[string]optionSet{
		"rtnUIDsOpt": optUIDs, "rtnDevIdOpt": optDevice, "rtnInstIdOpt": optInstitution, "rtnPatCharsOpt": optPatient,
		"rtnLongFullDatesOpt": optFullDates, "rtnLongModifDatesOpt": optShiftedDates,
	}
	listed := map[dicom.Tag]bool{}
	for _, r := range rows {
		tag, ok := dicom.ParseTag(r["tag"])
		if !ok {
			continue
		}
		want := row{basic: r["basicProfile"]}
		for column, option := range columns {
			switch r[column] {
			case "K":
				want.keep |= option
			case "C":
				want.clean |= option
			}
		}
		if listed[tag] = true; table[tag] != want {
			t.Errorf("%s: got %v, want %v", r["name"], table[tag], want)
		}
	}
	if len(listed) != len(generatedRows) || len(rows)-len(listed) != 4 {
		t.Errorf("%d rows with %d tags, but the table has %d; only curves, overlay data, overlay comments and private elements are ranges", len(rows), len(listed), len(generatedRows))
	}
}

// values matches what dciodvfy quotes from an object, which changes with de-identification.
var values = regexp.MustCompile(`= <.*>|\b[0-9]+(\.[0-9]+){2,}\b|\b[0-9]+$`)

// faults returns the errors that dciodvfy reports, and whether it came to its end.
func faults(t *testing.T, file []byte) (lines []string, finished bool) {
	name := filepath.Join(t.TempDir(), "object.dcm")
	must(0, os.WriteFile(name, file, 0o600))
	defer os.Remove(name)
	cmd := exec.Command("dciodvfy", name)
	out, _ := cmd.CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, "Error") {
			lines = append(lines, values.ReplaceAllString(strings.TrimSpace(line), ""))
		}
	}
	return lines, cmd.ProcessState.Exited() && !bytes.Contains(out, []byte("read failed"))
}

// TestCorpusStaysValid de-identifies real files. dciodvfy must find no new error, the pixels must
// stay, and every reference must point to the replacement of its target.
func TestCorpusStaysValid(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("dciodvfy"); err != nil {
		t.Skip("dciodvfy is not installed")
	}
	root := corpus.Dir(t)
	allow := []string{AllowPixels, AllowDocuments}
	basic, retaining := cleaner(Profile{Allow: allow}), cleaner(Profile{Allow: allow, Options: Options()[1:]})
	var files, held, judged, compared int
	must(0, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		name, file := strings.TrimPrefix(path, root+"/"), must(os.ReadFile(path))
		o, before := readable(file)
		if before == nil {
			return nil
		}
		files++
		after, err := clean(t, basic, o, "")
		if errors.As(err, new(*HeldBack)) {
			held++
			return nil
		} else if err != nil {
			t.Errorf("%s: %v", name, err)
			return nil
		}
		out := fromFile(after)
		checkIdentifiers(t, name, basic, before, out.set())
		if hasMetadata(dicom.SyntaxOf(o.syntax)) && len(file) < 1<<19 {
			if want, err := o.samples(); err == nil {
				compared++
				if got, err := out.samples(); err != nil || !slices.Equal(got, want) {
					t.Errorf("%s: the pixels differ: %v", name, err)
				}
			}
		}
		old, finished := faults(t, file)
		if !finished {
			return nil
		}
		outputs := [][]byte{after}
		if judged++; judged%8 == 0 {
			outputs = append(outputs, must(clean(t, retaining, o, "")))
		}
		for i, output := range outputs {
			found, finished := faults(t, output)
			found = slices.Compact(slices.DeleteFunc(found, func(line string) bool { return slices.Contains(old, line) }))
			if len(found) > 0 || !finished {
				t.Errorf("%s, profile %d: dciodvfy finished: %v, new errors:\n%s", name, i, finished, strings.Join(found, "\n"))
			}
		}
		return nil
	}))
	t.Logf("%d files, %d held back, %d judged by dciodvfy, %d compressed ones decoded and compared", files, held, judged, compared)
	if judged < files/2 || compared == 0 {
		t.Error("too few files were checked")
	}
}

// TestNoTextOfTheCorpusNamesThePatient plants each of the patient's values in every text of every file.
func TestNoTextOfTheCorpusNamesThePatient(t *testing.T) {
	t.Parallel()
	allow := []string{AllowPixels, AllowDocuments}
	keeping := Profile{Allow: allow, Options: Options()[1:]}
	for _, keyword := range []string{"TextValue", "SeriesDescription", "StudyDescription", "ImageComments", "PersonName", "UnformattedTextValue"} {
		keeping.Exceptions = append(keeping.Exceptions, Exception{Attribute: keyword, Action: Keep})
	}
	profiles := []*Cleaner{cleaner(Profile{Allow: allow}), cleaner(keeping)}
	values := []string{"OKAPI", "OLGA", "0077881", "19290607", "97 YEARS"}
	var files, planted int
	must(0, filepath.WalkDir(corpus.Dir(t), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		_, header := readable(must(os.ReadFile(path)))
		if header == nil {
			return nil
		}
		files++
		for i := range len(values) * len(profiles) {
			value, d := values[i/len(profiles)], header.Clone()
			dicom.AddItem(d, dicom.ContentSequence, numberItem(code("DCM", "121033", "Subject Age"), "97", "a"))
			visit(d, func(el *dicom.Element) {
				isText := el.VR.IsText() || el.VR == dicom.CS || el.VR == dicom.AE || el.VR == dicom.UR
				isCode := el.Tag == dicom.CodeValue || el.Tag == dicom.CodingSchemeDesignator
				if isText && !slices.Contains(fixed, el.Tag) && !slices.Contains(structural, el.Tag) && !el.Tag.IsPrivateCreator() && !(isCode && value == "97 YEARS") {
					setText(el, el.VR, "OF "+value)
					planted++
				}
			})
			for _, el := range dicom.ItemWith(dicom.PatientName, "OKAPI^OLGA", dicom.PatientID, "0077881", dicom.PatientBirthDate, "19290607", dicom.PatientAge, "097Y").Elements {
				d.Set(el)
			}
			if _, err := profiles[i%len(profiles)].Attributes(d, PatientKey{}); err != nil {
				continue // nothing of it leaves
			}
			visit(d, func(el *dicom.Element) {
				if got := text(el); strings.Contains(got, "OF "+value) || got == value || got == "097Y" {
					t.Errorf("%s, profile %d: %v still has %q", entry.Name(), i%len(profiles), el.Tag, got)
				}
			})
			added := dicom.ItemsOf(d, dicom.ContentSequence)
			for _, number := range dicom.ItemsOf(added[len(added)-1], dicom.MeasuredValueSequence) {
				if value == "97 YEARS" && number.String(dicom.NumericValue) != "90" {
					t.Errorf("%s, profile %d: the age is %s", entry.Name(), i%len(profiles), number.String(dicom.NumericValue))
				}
			}
		}
		return nil
	}))
	if t.Logf("%d values were planted in %d files", planted, files); planted < 10*files || files == 0 {
		t.Error("too few values were planted")
	}
}

// TestRequiredAttributesStay covers attributes that the table removes, an IOD requires, and the
// corpus lacks.
func TestRequiredAttributesStay(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("dciodvfy"); err != nil {
		t.Skip("dciodvfy is not installed")
	}
	file := dicomtest.Variant(t, "sr-basic.dcm", "", func(d *dicom.Dataset) {
		for _, el := range dicom.ItemWith(
			dicom.PatientSpeciesDescription, "dog", dicom.ResponsiblePerson, "Phantom^Owner", dicom.ResponsiblePersonRole, "OWNER",
			dicom.ResponsibleOrganization, "kennel", dicom.ClinicalTrialSponsorName, "sponsor", dicom.ClinicalTrialSubjectID, "1",
			dicom.ClinicalTrialProtocolEthicsCommitteeName, "committee", dicom.ClinicalTrialProtocolEthicsCommitteeApprovalNumber, "2",
		).Elements {
			d.Set(el)
		}
		dicom.SetItems(d, dicom.ReferencedRequestSequence, dicom.ItemWith(dicom.StudyInstanceUID, "1.9.1", dicom.RequestedProcedureID, "3"))
	})
	old, _ := faults(t, file)
	found, finished := faults(t, must(clean(t, cleaner(Profile{}), fromFile(file), "")))
	if found = slices.DeleteFunc(found, func(line string) bool { return slices.Contains(old, line) }); len(found) > 0 || !finished {
		t.Errorf("dciodvfy finished: %v, new errors:\n%s", finished, strings.Join(found, "\n"))
	}
}

// readable returns an object that the archive could hold, or a nil data set.
func readable(file []byte) (object, *dicom.Dataset) {
	_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(file))
	if err != nil {
		return object{}, nil
	}
	o := object{syntax, must(io.ReadAll(body))}
	s := dicom.NewScanner(bytes.NewReader(o.body), syntax, dicom.Limits{})
	if s.Rest() != nil {
		return o, nil
	}
	if _, err := dicom.ExtractFacts(s.Dataset()); err != nil {
		return o, nil
	}
	o.syntax = s.TransferSyntax()
	return o, s.Dataset()
}

// checkIdentifiers checks that no original UID is left, and that the references of segmentations,
// structure sets and reports are all there.
func checkIdentifiers(t *testing.T, name string, c *Cleaner, before, after *dicom.Dataset) {
	left := map[string]bool{}
	visit(after, func(el *dicom.Element) { left[text(el)] = el.VR == dicom.UI })
	visit(before, func(el *dicom.Element) {
		uid := text(el)
		if slices.Contains(identifiers, el.Tag) && left[uid] && strings.Contains(uid, ".") && c.UID(uid) != uid {
			t.Errorf("%s: the UID in %v is still there", name, el.Tag)
		}
		for _, item := range el.Items {
			referring := el.Tag == dicom.SourceImageSequence || el.Tag == dicom.ContourImageSequence || el.Tag == dicom.ReferencedSOPSequence
			uid := item.String(dicom.ReferencedSOPInstanceUID)
			if referring && uid != "" && !left[c.UID(uid)] && under(before.String(dicom.SOPClassUID), "66", "88", "481.3") {
				t.Errorf("%s: a reference in %v was lost", name, el.Tag)
			}
		}
	})
}
