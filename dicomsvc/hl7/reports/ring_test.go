package reports_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

var system = catalog.Principal{Kind: catalog.PrincipalSystem, Name: "hl7:ris"}

// A hospital is a ring of one node. The node's own loop files the reports that wait.
type hospital struct {
	*testing.T
	ring    *nodetest.Ring
	machine *nodetest.Node
}

func withHospital(t *testing.T, test func(h hospital)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Seed: 25})
		defer ring.Close()
		h := hospital{t, ring, ring.Found("a1", "a")}
		ring.AwaitReady()
		test(h)
	})
}

func (h hospital) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func patient(id string) catalog.PatientKey { return catalog.PatientKey{Issuer: "NORTH", ID: id} }

// image stores an image of a new study.
func (h hospital) image(study string, of catalog.PatientKey, accession string) {
	h.Helper()
	h.imageOf(study, of, accession, "Roe^Al", "")
}

func (h hospital) imageOf(study string, of catalog.PatientKey, accession, name, born string) {
	h.Helper()
	body, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7", dicom.SOPInstanceUID, study+".1.1", dicom.SeriesInstanceUID, study+".1",
		dicom.StudyInstanceUID, study, dicom.Modality, "OT", dicom.PatientID, of.ID, dicom.PatientName, name, dicom.PatientBirthDate, born, dicom.AccessionNumber, accession,
	).Encode(nil, dicom.ExplicitVRLittleEndian)
	h.must(err)
	_, err = h.machine.Node().Archive().Put(h.Context(), ingest.PutRequest{
		Principal: system, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body), Issuer: of.Issuer,
	})
	h.must(err)
	h.must(h.machine.Node().Archive().Backlog().AwaitStudy(h.Context(), study))
}

// report applies an ORU message.
func (h hospital) report(id, accession, state, segments string) inbox.Effect {
	h.Helper()
	var b hl7.Builder
	b.Add("MSH", hl7.Fields{3: "RIS", 7: "20260304101500+0100", 9: "ORU^R01", 10: "C1"})
	b.Add("PID", hl7.Fields{3: id + "^^^NORTH"})
	b.Add("OBR", hl7.Fields{4: "71020^Chest", 18: accession, 25: state})
	return h.apply(append(b.Bytes(), segments...))
}

// apply applies a message twice, as happens after a crash.
func (h hospital) apply(raw []byte) inbox.Effect {
	h.Helper()
	time.Sleep(time.Millisecond)
	return h.applyReceived(raw, h.machine.Clock.Now())
}

func (h hospital) applyReceived(raw []byte, at time.Time) inbox.Effect {
	h.Helper()
	m, err := hl7.Parse(raw, hl7.Defaults{})
	h.must(err)
	a := h.machine.Node().Archive()
	s := reports.New(reports.Config{
		Ring: a.Ring(), Catalog: h.machine.Node().Catalog(), Identity: a.Identities(), Put: a.Put, AwaitStudy: a.Backlog().AwaitStudy,
		Query: a.Queries(), Retrieve: a.Retrieval(),
	})
	r := inbox.Received{ID: sha256.Sum256(raw), At: at, Sender: inbox.Sender{Name: "ris", Issuer: "NORTH", Issuers: []string{"SOUTH"}}, Who: system, Message: m}
	h.must(s.Check(r))
	_, err = s.Apply(h.Context(), r)
	h.must(err)
	effect, err := s.Apply(h.Context(), r)
	h.must(err)
	return effect
}

// versions describes the reports of a study.
func (h hospital) versions(study string) string {
	h.Helper()
	list, err := reports.List(h.Context(), h.machine.Node().Catalog().Reader, study)
	h.must(err)
	var words []string
	for _, v := range list {
		word := string(v.Status) + strings.Repeat("+pdf", len(v.PDFs))
		if v.Superseded {
			word = "(" + word + ")"
		}
		if words = append(words, word); !v.Issued.Equal(time.Date(2026, 3, 4, 9, 15, 0, 0, time.UTC)) {
			h.Errorf("the %s report was issued at %v", v.Status, v.Issued)
		}
	}
	return strings.Join(words, " ")
}

func (h hospital) awaitVersions(study, want string) {
	h.Helper()
	h.ring.Await(fmt.Sprintf("reports %q in study %s", want, study), func() bool { return h.versions(study) == want })
}

// awaitClean waits until no report waits, and checks that no report raised a question about objects.
func (h hospital) awaitClean() {
	h.Helper()
	h.ring.Await("no waiting report", func() bool {
		for range h.machine.Node().Catalog().WorkBetween(h.Context(), catalog.WorkReport, "", "") {
			return false
		}
		return true
	})
	for item, err := range h.machine.Node().Catalog().QC(h.Context()) {
		h.Errorf("quality control asks %v, %v", item.Kind, err)
	}
}

func (h hospital) merge(from, into catalog.PatientKey) *catalog.CorrectionRecord {
	h.Helper()
	record, err := h.machine.Node().Archive().Curation().Correct(h.Context(), system, curate.Decision{
		Correction: catalog.Correction{Kind: catalog.MergePatient, Patient: from, To: into, Why: "same person"},
	})
	h.must(err)
	return record
}

func TestHL7Behaviour25EveryVersionIsKept(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.image("2.25.1", patient("P1"), "A1")
		h.report("P1", "A1", "P", "OBX|1|TX|||draft")
		h.report("P1", "A1", "F", "OBX|1|TX|||signed\rOBX|2|ED|||^^^Base64^JVBERi0xLjQK")
		h.report("P1", "A1", "C", "OBX|1|TX|||left, not right")
		h.report("P1", "A1", "P", "OBX|1|TX|||a late draft")
		if got, want := h.versions("2.25.1"), "(preliminary) (final+pdf) corrected (preliminary)"; got != want {
			h.Errorf("versions = %q, want %q", got, want)
		}
		h.awaitClean()
	})
}

func TestHL7Behaviour24ReportFindsItsStudies(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.image("2.25.1", patient("P1"), "A1")
		h.image("2.25.2", patient("P1"), "A1")
		h.image("2.25.3", catalog.PatientKey{Issuer: "SOUTH", ID: "P1"}, "A1")
		h.image("2.25.4", patient("P2"), "A2")
		for _, c := range []struct {
			accession, more string
			want            []string
		}{
			{"A1", "", []string{"2.25.1", "2.25.2"}},
			{"A1", "\rZDS|2.25.2", []string{"2.25.2"}},
			{"A1", "\rZDS|2.25.99", []string{"2.25.1", "2.25.2"}},
			{"A*", "", nil},
		} {
			effect := h.report("P1", c.accession, "F", "OBX|1|TX|||text"+c.more)
			if slices.Sort(effect.Studies); !slices.Equal(effect.Studies, c.want) || effect.Doubt {
				h.Errorf("%q: effect %+v", c, effect)
			}
		}

		merge := h.merge(patient("P2"), patient("P1"))
		h.report("P2", "A2", "P", "OBX|1|TX|||under the old ID")
		h.report("P1", "A2", "F", "OBX|1|TX|||under the new ID")
		_, err := h.machine.Node().Archive().Curation().UndoCorrection(h.Context(), system, merge.Number, "two people")
		h.must(err)
		h.awaitVersions("2.25.4", "(preliminary) final")
		for item, err := range h.machine.Node().Catalog().QC(h.Context()) {
			h.Errorf("quality control asks %v, %v", item.Kind, err)
		}
	})
}

func TestReportWaitsForItsImages(t *testing.T) {
	withHospital(t, func(h hospital) {
		pdf := base64.StdEncoding.EncodeToString([]byte("%PDF-1.4\n" + strings.Repeat("x", 1<<20)))
		h.report("P1", "A1", "P", "OBX|1|TX|||draft")
		if effect := h.report("P1", "A1", "F", "OBX|1|ED|||^^^Base64^"+pdf); !strings.Contains(effect.Summary, "waits") {
			h.Errorf("summary = %q", effect.Summary)
		}
		h.report("P1", "", "F", "OBX|1|TX|||text\rZDS|2.25.2")
		h.report("P1", "NEVER", "F", "OBX|1|TX|||a laboratory result")
		time.Sleep(3 * time.Second)
		h.image("2.25.1", patient("P1"), "A1")
		h.awaitVersions("2.25.1", "(preliminary) final+pdf")

		h.ring.SetClocks(100 * 24 * time.Hour) // before the start, because the next sweep is hours later
		h.image("2.25.2", patient("P1"), "")
		h.machine.Kill()
		h.machine.Start()
		h.ring.AwaitReady()
		h.awaitVersions("2.25.2", "final")
		time.Sleep(3 * time.Second)
		identities := h.machine.Node().Archive().Identities()
		open, err := identities.Doubts(h.Context(), system)
		if err != nil || len(open) != 1 || open[0].Kind != identity.WaitingReport {
			h.Fatalf("the result without images is no question: %v, %v", open, err)
		}
		_, err = identities.Settle(h.Context(), system, open[0].ID, identity.AnswerDrop, "a laboratory result")
		h.must(err)
		h.machine.Kill()
		h.machine.Start()
		h.ring.AwaitReady()
		h.awaitClean()
		time.Sleep(3 * time.Minute) // sealing drops most attributes of an instance from the catalog
		h.awaitVersions("2.25.1", "(preliminary) final+pdf")
	})
}

func TestReportForAnotherPatientIsNotGuessed(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.image("2.25.1", patient("P1"), "A1")
		h.image("2.25.2", catalog.PatientKey{Issuer: "SOUTH", ID: "S1"}, "A2")
		h.image("2.25.3", patient("P2"), "A3")
		byNumber, byUID := h.report("P2", "A1", "F", "OBX|1|TX|||text"), h.report("P3", "", "F", "OBX|1|TX|||text\rZDS|2.25.2")
		time.Sleep(2 * time.Second)
		identities := h.machine.Node().Archive().Identities()
		doubts, err := identities.Doubts(h.Context(), system)
		h.must(err)
		doubts = slices.DeleteFunc(doubts, func(d identity.Doubt) bool { return d.Kind != identity.OtherPatient })
		if !byNumber.Doubt || !byUID.Doubt || len(doubts) != 2 || h.versions("2.25.1")+h.versions("2.25.2") != "" {
			h.Fatalf("effects %+v and %+v, doubts %+v", byNumber, byUID, doubts)
		}
		h.merge(patient("P1"), patient("P2"))
		h.awaitVersions("2.25.1", "final")
		_, err = identities.Link(h.Context(), system, identity.Change{Patient: patient("P3"), Other: catalog.PatientKey{Issuer: "SOUTH", ID: "S1"}, Why: "same person"})
		h.must(err)
		h.awaitVersions("2.25.2", "final")
		h.awaitClean()
	})
}

func TestAnOlderReportThatIsSentAgainReplacesNoCorrection(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.image("2.25.1", patient("P1"), "A1")
		signed := func(state, at string) {
			h.report("P1", "A1", "", "OBR||||71020^Chest"+strings.Repeat("|", 14)+"A1||||"+at+"|||"+state+"\rOBX|1|TX|||text")
		}
		signed("C", "20260304110000")
		signed("F", "20260304100000")
		signed("C", "20260304103000")
		list, err := reports.List(h.Context(), h.machine.Node().Catalog().Reader, "2.25.1")
		h.must(err)
		if len(list) != 3 || list[0].Superseded || !list[1].Superseded || !list[2].Superseded {
			h.Errorf("only the first version should be current: %+v", list)
		}
	})
}

func TestAccessionNumberDoesNotCrossALink(t *testing.T) {
	withHospital(t, func(h hospital) {
		south := catalog.PatientKey{Issuer: "SOUTH", ID: "S1"}
		h.image("2.25.1", south, "A1")
		_, err := h.machine.Node().Archive().Identities().Link(h.Context(), system, identity.Change{Patient: patient("P1"), Other: south, Why: "same person"})
		h.must(err)
		if effect := h.report("P1", "A1", "F", "OBX|1|TX|||text"); len(effect.Studies) > 0 || effect.Doubt {
			h.Fatalf("%+v, want the report to wait", effect)
		}
		h.image("2.25.2", patient("P1"), "A1")
		h.awaitVersions("2.25.2", "final")
		h.awaitVersions("2.25.1", "")
	})
}

func TestALateSecondRunAddsNoVersion(t *testing.T) {
	withHospital(t, func(h hospital) {
		h.image("2.25.1", patient("P1"), "A1")
		first := h.machine.Clock.Now()
		for run, n := range []int{0, 1, 2, 1, 0} {
			var b hl7.Builder
			b.Add("MSH", hl7.Fields{3: "RIS", 7: "20260304101500+0100", 9: "ORU^R01", 10: "C1"})
			b.Add("PID", hl7.Fields{3: "P1^^^NORTH"})
			b.Add("OBR", hl7.Fields{4: "71020^Chest", 18: "A1", 25: "PFC"[n : n+1]})
			h.applyReceived(fmt.Append(b.Bytes(), "OBX|1|TX|||text ", n), first.Add(time.Duration(n)*time.Second))
			if got := h.versions("2.25.1"); run >= 2 && got != "(preliminary) (final) corrected" {
				h.Errorf("run %d: versions = %q", run, got)
			}
		}
		h.awaitClean()
	})
}
