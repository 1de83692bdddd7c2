//go:build full

package main

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
)

func (s shift) rule(name string, flags ...string) {
	s.t.Helper()
	if got := s.run(append([]string{"rule", "add", name}, flags...)...); got.code != 0 {
		s.t.Fatalf("rule %s: %+v", name, got)
	}
}

func (s shift) awaitCorrections(rule string, n int) {
	s.t.Helper()
	s.await(fmt.Sprint(rule, " has made ", n, " corrections"), func() bool {
		return strings.Count(s.run("qc", "history", "--rule", rule).out, "device rule "+rule) == n
	})
}

func TestDCMTKRuleReplacesAnIssuer(t *testing.T) {
	s := newShift(t, "")
	const own = "A1 SCANNER1 ROE^ANN 19700101 F"
	past := s.send(9, 1, own)
	s.order("R1", 1)
	s.says("rule add issuer --from CT1 --set IssuerOfPatientID=N --dry-run", past, "IssuerOfPatientID SCANNER1 N", "Nothing was changed")
	s.says("rule list", "There is no rule")
	s.rule("issuer", "--from", "CT1", "--when", `issuer == "SCANNER1"`, "--set", "IssuerOfPatientID=N")
	study := s.send(1, 2, own, dicom.AccessionNumber, "R1")
	s.awaitCorrections("issuer", 1)
	s.report("R1")
	s.awaitReports(study, 1)
	s.awaitQuestions(0, "--kind=order")
	s.says("study list --patient A1^^^SCANNER1", past)
	sets := slices.DeleteFunc(s.get("CT1", study), func(d *dicom.Dataset) bool { return d.String(dicom.Modality) == "SR" })
	if len(sets) != 2 || sets[0].String(dicom.IssuerOfPatientID) != "N" || sets[0].Get(dicom.OriginalAttributesSequence) == nil {
		t.Errorf("the files are %v", sets)
	}

	// The rule gives no stranger's study to Ann Roe, and does not hide that it is on her order.
	stranger := s.send(2, 1, "A1 SCANNER1 POE^BOB 19550505 M")
	s.awaitText("rule list", stranger+" ", true)
	s.says("rule list", "may be another person")
	s.awaitText("doctor", "rule issuer", true)
	s.order("R3", 3)
	misordered := s.send(3, 1, "B2 SCANNER1 POE^BOB 19550505 M", dicom.AccessionNumber, "R3")
	s.awaitCorrections("issuer", 2)
	s.awaitText("qc list --kind order", misordered, true)
}

func TestDCMTKRuleEditsAndIsUndone(t *testing.T) {
	s := newShift(t, "")
	s.rule("tidy", "--from", "CT1", "--copy", "ImageComments=SOPInstanceUID", "--copy", "StudyID=AccessionNumber", "--replace", `AccessionNumber=/^0+(\d+)$/N${1}/`,
		"--set", "InstitutionName=Klinik Süd", "--set", "ViewPosition=PA", "--remove", "0018,1000")
	s.rule("too-long", "--from", "CT1", "--copy", "StationName=SOPClassUID")
	values := []any{dicom.AccessionNumber, "007", dicom.DeviceSerialNumber, "X9", dicom.ViewPosition, "AP"}
	study := s.send(1, 2, annRoe, values...)
	s.awaitCorrections("tidy", 2)
	s.awaitText("rule list", "StationName needs at most 16 characters", true)
	s.send(1, 3, annRoe, values...)
	s.wantEverywhere(study, 3, dicom.AccessionNumber, "N7")
	s.wantEverywhere(study, 3, dicom.StudyID, "007")
	for _, d := range s.get("CT1", study) {
		if d.String(dicom.ImageComments) != d.String(dicom.SOPInstanceUID) || d.String(dicom.DeviceSerialNumber) != "" || d.String(dicom.InstitutionName) != "Klinik Süd" || d.Get(dicom.EditsTag) != nil {
			t.Errorf("a file has %v", d)
		}
	}
	if got := s.find("-S", "0008,0052=IMAGE", "0020,000D="+study, "0020,000E="+examOf(t, 1, annRoe).series, "ViewPosition=PA"); strings.Count(got, "(Pending)") != 3 {
		t.Errorf("the query finds %s", got)
	}
	if got := s.ask("/dicom-web/studies/"+study+"/instances?includefield=all", ""); strings.Contains(got, "7FD1") {
		t.Errorf("the answer has the edits: %s", got)
	}

	s.does("rule remove tidy")
	var preview struct{ Confirm string }
	s.decode(&preview, "qc", "undo", "--rule", "tidy", "--why", "mistake", "--dry-run")
	s.does("qc undo --rule tidy --reason mistake --confirm " + preview.Confirm)
	s.wantEverywhere(study, 3, dicom.AccessionNumber, "007")
	if d := s.get("CT1", study)[0]; d.String(dicom.ViewPosition) != "AP" || d.Get(dicom.OriginalAttributesSequence) != nil {
		t.Errorf("a file has %v", d)
	}
}

func TestDCMTKRuleRefuses(t *testing.T) {
	s := newShift(t, "")
	for flags, want := range map[string]string{
		"--from|CT9|--refuse": "no AE is registered",
		"--from|CT1":          "either refuses",
		"--from|CT1|--refuse|--when|modality == 1":     "undeclared reference",
		"--from|CT1|--set|Station=X":                   "DICOM keyword",
		"--from|CT1|--set|SOPInstanceUID=1.2":          "cannot change UIDs",
		"--from|CT1|--remove|Rows":                     "pixel data",
		"--from|CT1|--set|StudyDate=tomorrow":          "a date as YYYYMMDD",
		"--from|CT1|--replace|PatientID=/(/x/":         "not a regular expression",
		"--from|CT1|--replace|PatientID=/(a)/$1x/":     "no group $1x",
		"--from|CT1|--replace|PatientID=":              "wrong form",
		"--from|CT1|--copy|StudyID=PatientID":          "stay after a move",
		"--to|CT1|--set|00091001=X":                    "only remove a private",
		"--from|CT1|--set|TimezoneOffsetFromUTC=+0100": "only for a receiver",
	} {
		s.refuses("rule|add|bad|"+flags, want)
	}
	s.rule("no-edu", "--from", "CT1", "--when", `patient_id.contains("EDU")`, "--refuse")
	s.rule("fails", "--from", "CT1", "--when", `1 / (instances - 1) > 0`, "--refuse")
	args := slices.Concat([]string{"-d", "-R", "-aet", "CT1"}, s.node.target(), s.files(1, 1, 1, "EDU1 N ROE^ANN 19700101 F"))
	if out, err := exec.CommandContext(t.Context(), dcmtkPath(t, "storescu"), args...).CombinedOutput(); err == nil || !strings.Contains(string(out), "refused by the rule no-edu") {
		t.Errorf("storescu: %v: %s", err, out)
	}
	kept := s.send(2, 1, annRoe)
	s.awaitText("rule list", kept, true)
	s.says("rule test fails", "division by zero")
	s.awaitText("study list", "EDU1", false)
	s.says("ae show CT1", "refused by the rule no-edu")
}

func TestDCMTKRuleForAReceiver(t *testing.T) {
	s := newShift(t, "--issuer NORTH")
	s.does("ae add WS --from 127.0.0.1 --allow query,retrieve")
	if got := s.run("ae", "set", "CT1", "--character-set", "ISO_IR 144"); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	cyrillic := []any{dicom.IssuerOfPatientID, "", dicom.SpecificCharacterSet, "", dicom.PatientName, dicom.Element{VR: dicom.PN, Value: []byte("\xb8\xd2\xd0\xdd")}, dicom.OperatorsName, "TECH"}
	study, report := s.send(1, 2, annRoe, cyrillic...), s.send(2, 1, bobPoe, dicom.Modality, "SR")
	s.rule("whole", "--to", "WS", "--write-assumed", "--remove", "OperatorsName", "--set", "StationName=Рентген")
	s.rule("no-sr", "--to", "WS", "--when", `"SR" in modalities`, "--refuse")
	sets := s.get("WS", study)
	for _, d := range sets {
		whole, _ := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		if d.String(dicom.IssuerOfPatientID) != "NORTH" || d.Charset() != "ISO_IR 144" || d.String(dicom.PatientName) != "Иван" || d.String(dicom.StationName) != "Рентген" || strings.Contains(string(whole), "TECH") {
			t.Errorf("the receiver gets %q", whole)
		}
	}
	if own := s.get("CT1", study)[0]; len(sets) != 2 || own.String(dicom.OperatorsName) != "TECH" || own.Get(dicom.OriginalAttributesSequence) != nil {
		t.Errorf("%d files, and another receiver gets %v", len(sets), own)
	}
	if got := s.get("WS", report); len(got) != 0 {
		t.Errorf("the receiver gets %d reports", len(got))
	}

	s.rule("all-doors", "--from", "CT1", "--write-assumed")
	later := s.send(3, 1, annRoe, cyrillic...)
	s.awaitCorrections("all-doors", 2)
	if d := s.get("CT1", later)[0]; d.String(dicom.IssuerOfPatientID) != "NORTH" || d.String(dicom.PatientName) != "Иван" {
		t.Errorf("the file has %v", d)
	}
}

func TestDCMTKRouteSendsOnlyReports(t *testing.T) {
	s, monitor := newShift(t, ""), shift{newEmptyClinic(t)}
	monitor.does("ae add OSTEON --from 127.0.0.1 --alias DOSE")
	s.does("ae add DOSE --address " + monitor.node.DIMSE)
	if got := s.run("route", "add", "dose", "--to", "DOSE", "--when", "true", "--only", `"SR" in modalities`); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	study := s.send(1, 30, annRoe, dicom.Modality, "CT")
	s.sendAs("CT1", s.files(1, 31, 31, annRoe, dicom.Modality, "SR", dicom.SeriesInstanceUID, "2.25.31"))
	s.ahead.Add(int64(61 * time.Minute))
	monitor.awaitText("study list", study, true)
	s.awaitText("route queue", "waiting", false)
	monitor.says("study list", " SR 1 1 ")
}

func TestDCMTKCorrectsASideAndAView(t *testing.T) {
	s := newShift(t, "")
	in := examOf(t, 1, annRoe)
	s.send(1, 1, annRoe, dicom.ImageLaterality, "R", dicom.ViewPosition, "CC")
	s.sendAs("CT1", s.files(1, 2, 2, annRoe, dicom.ImageLaterality, "R", dicom.ViewPosition, "MLO"))
	correct := "study correct " + in.study + " --series " + in.series + " --reason checked --set "
	s.refuses(strings.ReplaceAll(correct+"Laterality=L", " ", "|"), "correct that too")
	s.refuses(strings.ReplaceAll(correct+"ViewPosition=ML", " ", "|"), "--instance")
	s.does(correct + "ImageLaterality=l")
	s.does(correct + "ViewPosition=ML --instance " + in.series + ".2")
	plain := examOf(t, 2, annRoe)
	s.send(2, 1, annRoe)
	s.sendAs("CT1", s.files(2, 2, 2, annRoe, dicom.ImageLaterality, "R"))
	s.refuses("study|correct|"+plain.study+"|--series|"+plain.series+"|--reason|checked|--set|ImageLaterality=L", "--instance")
	var got []string
	for _, d := range s.get("CT1", in.study) {
		got = append(got, d.String(dicom.ImageLaterality)+d.String(dicom.ViewPosition))
	}
	found := s.find("-S", "0008,0052=IMAGE", "0020,000D="+in.study, "0020,000E="+in.series, "ImageLaterality=L", "ViewPosition=ML")
	if !slices.Equal(got, []string{"LCC", "LML"}) || strings.Count(found, "(Pending)") != 1 {
		t.Errorf("the files have %v, and the query finds %s", got, found)
	}
}

func TestDCMTKRuleKeepsWhatItDoesNotName(t *testing.T) {
	s := newShift(t, "")
	s.send(9, 1, annRoe)
	s.rule("tidy", "--from", "CT1", "--set", "IssuerOfPatientID=N", "--replace", "AccessionNumber=/^0+//")
	requests := []*dicom.Dataset{dicom.ItemWith(dicom.AccessionNumber, "001"), dicom.ItemWith(dicom.AccessionNumber, "G2")}
	values := []any{dicom.Allergies, "IODINE", dicom.PatientComments, "DEAF", dicom.AccessionNumber, "001", dicom.RequestAttributesSequence, requests}
	study := s.send(1, 1, "A1 SCANNER1 ROE^ANN^MARIE 19700101 F", values...)
	s.awaitCorrections("tidy", 2)
	if d := s.get("CT1", study)[0]; d.String(dicom.IssuerOfPatientID) != "N" || d.String(dicom.Allergies) != "IODINE" || d.String(dicom.PatientComments) != "DEAF" {
		t.Errorf("the file has %v", d)
	}
	s.report("G2")
	s.awaitReports(study, 1)
	if got := s.find("-S", "0008,0052=STUDY", "AccessionNumber=001"); strings.Contains(got, "(Pending)") {
		t.Errorf("the number that the rule has replaced finds %s", got)
	}
}

func TestDCMTKRuleAndAResend(t *testing.T) {
	s := newShift(t, "")
	s.rule("tidy", "--from", "CT1", "--set", "IssuerOfPatientID=N", "--replace", "AccessionNumber=/^0+//")
	const own = "A1 SCANNER1 ROE^ANN 19700101 F"
	pixels := []any{dicom.PixelData, []byte("same")}
	study := s.send(1, 1, own, append(pixels, dicom.AccessionNumber, "001")...)
	s.awaitCorrections("tidy", 2)
	s.send(1, 1, own, append(pixels, dicom.AccessionNumber, "002", dicom.PatientName, "ROE^ANN^MARIE")...)
	if made := s.resolve("serve"); !strings.Contains(fmt.Sprint(made.Touched.Consequences), "rule") {
		t.Errorf("the answer does not say that the rule's value is replaced: %+v", made.Touched.Consequences)
	}
	s.wantEverywhere(study, 1, dicom.PatientName, "ROE^ANN^MARIE")
	s.wantEverywhere(study, 1, dicom.IssuerOfPatientID, "N")
}

func TestDCMTKRuleForANameAndAResend(t *testing.T) {
	s := newShift(t, "")
	s.rule("title", "--from", "CT1", "--replace", "PatientName=/^DR //")
	study := s.send(1, 1, annRoe, dicom.PatientName, "DR ROE^ANN")
	s.awaitCorrections("title", 1)
	s.wantEverywhere(study, 1, dicom.PatientName, "ROE^ANN")
	s.send(1, 1, annRoe, dicom.PatientName, "DR ROE^ANN^MARIE")
	if made := s.resolve("serve"); !strings.Contains(fmt.Sprint(made.Touched.Consequences), "rule") {
		t.Errorf("the answer does not say that the rule's value is replaced: %+v", made.Touched.Consequences)
	}
}

func TestDCMTKASecondResendKeepsAFormerPatientsReportInQuestion(t *testing.T) {
	s := newShift(t, "")
	study := s.send(1, 1, annRoe, dicom.AccessionNumber, "R1")
	s.report("R1")
	s.awaitReports(study, 1)
	s.send(1, 1, bobPoe, dicom.AccessionNumber, "R1")
	s.resolve("serve")
	s.send(1, 1, bobPoe, dicom.AccessionNumber, "R1", dicom.PatientName, "POE^BOB^JOHN")
	q := s.awaitQuestions(1, "--kind=digest")[0] // a device does not rename a study that came as another person's
	s.does("qc resolve " + q.ID + " serve --reason checked")
	s.awaitText("study list", "JOHN", true)
	if got := s.openLink(study)("dicom-web/studies/" + study); strings.Contains(got, "Findings of R1") || !strings.Contains(got, "JOHN") {
		t.Errorf("the new patient's link has %q", got)
	}
}
