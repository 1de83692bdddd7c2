package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
)

// sendAs stores an object under a calling title.
func (c *clinic) sendAs(title string, in instance) {
	c.t.Helper()
	if !(caller{t: c.t, node: c.node, title: title}).calls(in.class, in) {
		c.t.Fatalf("%s cannot store", title)
	}
}

// noteIn returns a rejection note in a study of a patient, which names an image.
func noteIn(t *testing.T, study, uid, patient string, about instance) instance {
	in := instance{class: "1.2.840.10008.5.1.4.1.1.88.59", uid: uid, study: study, syntax: dicom.ExplicitVRLittleEndian}
	d := dicom.ItemWith(dicom.SOPClassUID, in.class, dicom.SOPInstanceUID, uid, dicom.Modality, "KO", dicom.PatientID, patient,
		dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, study+".99")
	series, evidence := dicom.ItemWith(dicom.SeriesInstanceUID, about.series), dicom.ItemWith(dicom.StudyInstanceUID, about.study)
	dicom.SetItems(series, dicom.ReferencedSOPSequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, about.uid))
	dicom.SetItems(evidence, dicom.ReferencedSeriesSequence, series)
	dicom.SetItems(d, dicom.CurrentRequestedProcedureEvidenceSequence, evidence)
	dicom.SetItems(d, dicom.ConceptNameCodeSequence, dicom.ItemWith(dicom.CodeValue, "113037", dicom.CodingSchemeDesignator, "DCM"))
	var err error
	if in.data, err = d.Encode(nil, in.syntax); err != nil {
		t.Fatal(err)
	}
	return in
}

func TestAForeignRejectionNoteIsAQuestion(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	c.does("ae add EASTCT --from 127.0.0.1 --issuer EAST", "ae add EASTWS --from 127.0.0.1 --issuer EAST", "ae add WESTCT --from 127.0.0.1 --issuer WEST")
	state := func(in instance) string {
		if _, err := get(t.Context(), c.node, in); err == nil {
			return "whole"
		} else if strings.Contains(err.Error(), "B000") {
			return "part"
		}
		return "hidden"
	}
	for i, row := range []struct{ sender, study, asked, answer, then string }{
		{"WESTCT", "2.25.77", "part", "keep", "whole"}, {"WESTCT", "", "part", "reject", "hidden"},
		{"EASTWS", "2.25.78", "part", "reject", "hidden"}, {"EASTWS", "", "hidden", "", ""},
	} {
		image := examOf(t, i+1, "6002 EAST ELM^RALF 19800808 M")
		c.sendAs("EASTCT", image)
		(&testRing{t: t}).awaitStudy(c.node, image.study)
		if row.study == "" {
			row.study = image.study
		}
		c.sendAs(row.sender, noteIn(t, row.study, image.study+".99.1", "6002", image))
		if row.answer != "" {
			id := c.awaitQuestions(1, "--kind=rejection-note")[0].ID
			if got := state(image); got != row.asked {
				t.Errorf("%v: the study is %s while the question is open", row, got)
			}
			c.does("qc resolve " + id + " " + row.answer + " --reason test")
			row.asked = row.then
		}
		(&testRing{t: t}).eventually("the image is "+row.asked, func() bool { return state(image) == row.asked })
	}
}

func TestADeletionCanBeTakenBack(t *testing.T) {
	t.Parallel()
	c := newEmptyClinic(t)
	const who = "P1 - ELM^RALF 19800808 M"
	c.examine(1, who)
	image := examOf(t, 1, who)
	c.says("study delete "+image.study+" --force --reason test", "For 30 days")
	c.says("study show "+image.study, "a deletion takes effect on "+time.Now().Add(30*24*time.Hour).Format("2006-01"))
	if response, err := store(t.Context(), c.node, image); err != nil || response.Status != dimse.StatusCoerced {
		t.Errorf("the deleted image comes again: %04X, %v", response.Status, err)
	}
	if _, err := get(t.Context(), c.node, image); err == nil {
		t.Error("a deleted image is served")
	}
	c.says("study restore "+image.study, "restored")
	if got, err := get(t.Context(), c.node, image); !bytes.Equal(got, image.data) {
		t.Errorf("the image is not back: %v", err)
	}
	if out := c.run("study", "show", image.study).out; strings.Contains(out, "deletion") {
		t.Errorf("the deletion still waits: %s", out)
	}
}
