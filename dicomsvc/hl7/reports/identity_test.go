package reports_test

import (
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// reportFor sends a final report from a facility. The pid begins with PID-3.
func (h hospital) reportFor(facility, pid, accession string) inbox.Effect {
	h.Helper()
	return h.apply([]byte("MSH|^~\\&|RIS|" + facility + "|||20260304101500+0100||ORU^R01|C1\rPID|||" + pid +
		"\rOBR||||71020^Chest||||||||||||||" + accession + "|||||||F\rOBX|1|TX|||text"))
}

func (h hospital) correct(c catalog.Correction, values map[string]string) *catalog.CorrectionRecord {
	h.Helper()
	c.Why = "mistake"
	record, err := h.machine.Node().Archive().Curation().Correct(h.Context(), system, curate.Decision{Correction: c, Values: values})
	h.must(err)
	return record
}

func (h hospital) undo(r *catalog.CorrectionRecord) {
	h.Helper()
	_, err := h.machine.Node().Archive().Curation().UndoCorrection(h.Context(), system, r.Number, "mistake")
	h.must(err)
}

func (h hospital) wantQuestions(kind identity.Kind, want int) {
	h.Helper()
	time.Sleep(2 * time.Second)
	doubts, err := h.machine.Node().Archive().Identities().Doubts(h.Context(), system)
	h.must(err)
	if doubts = slices.DeleteFunc(doubts, func(d identity.Doubt) bool { return d.Kind != kind }); len(doubts) != want {
		h.Errorf("questions %+v, want %d of the kind %s", doubts, want, kind)
	}
}

// wantPatient checks the patient that each object of a study is served with.
func (h hospital) wantPatient(study, want string) {
	h.Helper()
	for found, err := range h.machine.Node().Archive().Queries().Headers(h.Context(), system, query.Selection{StudyInstanceUIDs: []string{study}}) {
		h.must(err)
		if got := found.Header.String(dicom.PatientID) + " " + found.Header.String(dicom.PatientName); got != want {
			h.Errorf("the %s object names %q, want %q", found.Header.String(dicom.Modality), got, want)
		}
	}
}

func TestReportFollowsItsStudyOutOfAMerge(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.imageOf("2.25.1", patient("G"), "A1", "Gray^Gus", "19400101")
		h.imageOf("2.25.2", patient("H"), "A2", "Hill^Hal", "19600202")
		merge := h.merge(patient("G"), patient("H"))
		h.reportFor("", "G||Gray^Gus||19400101", "A1")
		h.reportFor("", "H||Hill^Hal||19600202", "A1")
		h.reportFor("", "G||Gray^Gus||19400101", "A3")
		h.awaitVersions("2.25.1", "(final) final")
		h.wantPatient("2.25.1", "H Hill^Hal")
		h.undo(merge)
		h.wantPatient("2.25.1", "G Gray^Gus")
		h.imageOf("2.25.4", patient("H"), "A3", "Hill^Hal", "19600202")
		h.imageOf("2.25.3", patient("G"), "A3", "Gray^Gus", "19400101")
		h.awaitVersions("2.25.3", "final")
		h.awaitVersions("2.25.4", "")
		h.wantQuestions("moved-report", 1) // the report that names Hill
		h.awaitClean()
	})
}

func TestReportOfAMovedStudyIsQuestioned(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.imageOf("2.25.1", patient("G"), "A1", "Gray^Gus", "19400101")
		h.imageOf("2.25.2", patient("H"), "A2", "Hill^Hal", "19600202")
		h.imageOf("2.25.3", patient("E"), "A3", "Emergency", "")
		h.reportFor("", "G", "A1")
		h.reportFor("", "H", "A1")
		h.reportFor("", "E", "A3")
		time.Sleep(2 * time.Second)
		h.correct(catalog.Correction{Kind: catalog.MoveStudy, Study: "2.25.3", To: patient("H")}, nil)
		move := h.correct(catalog.Correction{Kind: catalog.MoveStudy, Study: "2.25.1", To: patient("H")}, nil)
		h.awaitVersions("2.25.1", "(final) final")
		h.wantPatient("2.25.1", "H Hill^Hal")
		h.wantQuestions("moved-report", 1)
		h.undo(move)
		h.wantQuestions("moved-report", 1) // now about the report for H
	})
}

func TestAccessionNumberCountsWithinItsIssuer(t *testing.T) {
	withHospital(t, func(h hospital) {
		const both = "P1^^^NORTH~S1^^^SOUTH"
		south := catalog.PatientKey{Issuer: "SOUTH", ID: "S1"}
		h.image("2.25.1", patient("P1"), "A1")
		h.image("2.25.2", south, "A2")
		if a, b := h.reportFor("SOUTH", both, "A1"), h.reportFor("", both, "A2"); len(a.Studies)+len(b.Studies) > 0 || a.Doubt || b.Doubt {
			h.Fatalf("%+v and %+v, want both to wait", a, b)
		}
		h.image("2.25.3", south, "A1")
		h.awaitVersions("2.25.3", "final")
		h.merge(south, patient("P1"))
		h.wantQuestions("other-issuer", 1)
		h.awaitVersions("2.25.1", "")
		h.awaitVersions("2.25.2", "")
		if effect := h.reportFor("SOUTH", "S1^^^SOUTH", "A1"); !slices.Equal(effect.Studies, []string{"2.25.3"}) {
			h.Errorf("under the merge: %+v", effect)
		}
	})
}

func TestReportOfAnotherPersonWithTheSameIDIsNotFiled(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.reportFor("", "G||Hill^Hal||19600202", "A2")
		h.imageOf("2.25.1", patient("G"), "A1", "Gray^Gus", "19400101")
		h.imageOf("2.25.2", patient("G"), "A2", "Gray^Gus", "19400101")
		for pid, want := range map[string]int{"Hill^Hal||19600202": 0, "Hill^Gus||19400101": 1, "GRAY^GUS^J||19400110": 1, "Gray^Gus": 1, "Hill^Hal": 0, "Hill^Hal||1940": 0} {
			if effect := h.reportFor("", "G||"+pid, "A1"); len(effect.Studies) != want || effect.Doubt != (want == 0) {
				h.Fatalf("%s: %+v", pid, effect)
			}
		}
		h.wantQuestions("report-of-stranger", 4)
		h.awaitVersions("2.25.2", "")
		h.correct(catalog.Correction{Kind: catalog.CorrectPatient, Patient: patient("G")}, map[string]string{"PatientName": "Hill^Hal", "PatientBirthDate": "19600202"})
		h.awaitVersions("2.25.2", "final")
	})
}

// wantWithheld checks the reports of the study 2.25.1 that are in question.
func (h hospital) wantWithheld(want int) {
	h.Helper()
	h.wantQuestions("moved-report", want)
	series, err := h.machine.Node().Archive().Identities().QuestionedSeries(h.Context(), h.machine.Node().Catalog().Reader, "2.25.1")
	if h.must(err); len(series) != want {
		h.Errorf("%d series are withheld, want %d", len(series), want)
	}
}

func TestReportOfAWronglyIdentifiedPatientIsWithheld(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.imageOf("2.25.1", patient("T"), "A1", "UNKNOWN^MALE", "19000101")
		h.imageOf("2.25.2", patient("A"), "A2", "Alt^Anna", "19600202")
		h.imageOf("2.25.3", patient("B"), "A3", "Berg^Bob", "19700303")
		merge := h.merge(patient("T"), patient("A"))
		for _, pid := range []string{"A||Alt^Anna||19600202", "T||Alt^Anna||19600202", "A", "T||UNKNOWN^MALE", "T"} {
			h.reportFor("", pid, "A1")
		}
		h.correct(catalog.Correction{Kind: catalog.CorrectPatient, Patient: patient("A")}, map[string]string{"PatientName": "Neu^Anna"})
		h.wantWithheld(0)
		h.undo(merge)
		h.wantWithheld(3)
		merge = h.merge(patient("T"), patient("B"))
		h.wantWithheld(3)
		h.undo(merge)
		h.merge(patient("T"), patient("A"))
		h.wantWithheld(0)
		for range 2 {
			move := h.correct(catalog.Correction{Kind: catalog.MoveStudy, Study: "2.25.1", To: patient("B")}, nil)
			h.wantWithheld(3)
			h.undo(move)
			h.wantWithheld(0)
		}
	})
}
