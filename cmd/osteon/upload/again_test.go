package upload

import (
	"fmt"
	"path/filepath"
	"strings"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/node/admin"
	"osteon/raft/catalog"
)

// wantSettled checks that a study is a patient's, and that it has no further version and no stray.
func (s site) wantSettled(uid, patient string, instances int) {
	s.Helper()
	check(s.T, s.node.Archive().Backlog().AwaitStudy(s.Context(), uid))
	study, err := s.node.Catalog().Study(s.Context(), uid)
	check(s.T, err)
	whole, part, err := s.node.Archive().Queries().Questioned(s.Context(), uid)
	if check(s.T, err); whole || part || study.PatientKey.ID != patient || study.Instances != instances || study.Versions != instances {
		s.Errorf("study %s is of %s, has %d instances in %d versions, and is in question: %t, %t", uid, study.PatientKey.ID, study.Instances, study.Versions, whole, part)
	}
}

func (s site) correct(d curate.Decision) {
	s.Helper()
	d.Why = "test"
	_, err := s.node.Archive().Correct(s.Context(), s.system(), d)
	check(s.T, err)
}

func testAgain(s site) {
	files := map[string][]byte{
		"local": object(s.T, "ct-small.dcm", "21.1", "L21", dicom.PatientName, "Elm^Edna"),
		"plain": object(s.T, "ct-small.dcm", "21.3", "OUT21", dicom.PatientName, "Elm^Edna"),
	}
	for i := range 3 {
		files[fmt.Sprint("disc/", i)] = object(s.T, "ct-small.dcm", "21.2", "X21", dicom.SOPInstanceUID, fmt.Sprint("21.2.1.", i),
			dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientName, "Ölund^Maja", dicom.IssuerOfPatientID, "FAR")
	}
	dir, toEdna := folder(s.T, files), Config{To: admin.ImportAddress{Patient: "L21"}, SamePerson: true}
	disc, plain := filepath.Join(dir, "disc"), filepath.Join(dir, "plain")
	s.run(Config{}, "2 0 0 0 0", filepath.Join(dir, "local"), plain)
	s.run(toEdna, "2 0 0 0 0", filepath.Join(disc, "0"), filepath.Join(disc, "1")) // it is interrupted
	for _, cfg := range []Config{{DryRun: true}, {}} {
		if text := printed(s.run(cfg, "1 2 0 0 0", disc)); !strings.Contains(text, "Local patient: L21  Elm^Edna") || strings.Contains(text, "Warning") {
			s.Errorf("the result warns, or does not name the local patient:\n%s", text)
		}
	}
	s.wantSettled("21.2", "L21", 3)

	edna := catalog.PatientKey{ID: "L21"}
	s.correct(curate.Decision{Kind: catalog.CorrectPatient, Patient: edna, Values: map[string]string{"PatientName": "Oak^Edna"}})
	s.correct(curate.Decision{Kind: catalog.MoveStudy, Study: "21.3", To: edna})
	for _, cfg := range []Config{toEdna, {}} {
		s.run(cfg, "0 4 0 0 0", disc, plain)
	}
	s.wantSettled("21.2", "L21", 3)
	s.wantSettled("21.3", "L21", 1)

	changed := files["disc/0"]
	changed[len(changed)-1000]++
	s.run(Config{}, "0 0 0 1 0", folder(s.T, map[string][]byte{"a": changed}))
}

func testOutsideID(s site) {
	file := func(study, issuer, name, born string) string {
		return folder(s.T, map[string][]byte{"a": object(s.T, "ct-small.dcm", study, "L22",
			dicom.IssuerOfPatientID, issuer, dicom.PatientName, name, dicom.PatientBirthDate, born)})
	}
	s.run(Config{}, "1 0 0 0 0", file("22.1", "NORTH", "Rossi^Carla", "19700101"))
	for _, issuer := range []string{"NORTH", ""} {
		for _, cfg := range []Config{{DryRun: true}, {}} {
			if text := printed(s.run(cfg, "0 0 0 0 1", file("22.2", issuer, "Larsen^Nils", "19550505"))); !strings.Contains(text, "Rossi^Carla") {
				s.Errorf("the refusal does not name the local patient:\n%s", text)
			}
		}
	}
	s.run(Config{}, "1 0 0 0 0", file("22.3", "FAR", "Larsen^Nils", "19550505"))
	if text := printed(s.run(Config{}, "1 0 0 0 0", file("22.4", "NORTH", "Rossi^Carla", "19700101"))); !strings.Contains(text, "Local patient: L22^^^NORTH  Rossi^Carla") {
		s.Errorf("the result does not name the local patient:\n%s", text)
	}
	s.wantSettled("22.1", "L22", 1)
}
