//go:build full

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/hl7"
	"osteon/node/admin"
	"osteon/node/health"
)

// A shift is a clinic with the scanner CT1, for which DCMTK sends and asks.
type shift struct{ *clinic }

func newShift(t *testing.T, flags string) shift {
	t.Parallel()
	s := shift{newAdmittingClinic(t)}
	s.does("ae add CT1 --from 127.0.0.1 --allow store,query,retrieve,commitment,worklist,mpps " + flags)
	return s
}

func (s shift) await(what string, ok func() bool) {
	s.t.Helper()
	(&testRing{t: s.t}).eventually(what, ok)
}

func (s shift) awaitText(command, text string, want bool) {
	s.t.Helper()
	s.await(fmt.Sprintf("osteon %s: %q is %t", command, text, want), func() bool {
		return strings.Contains(oneLine(s.run(strings.Fields(command)...).out), text) == want
	})
}

// files writes the images from first to last of study 2.25.100000N. A value may be a sequence.
func (s shift) files(study, first, last int, who string, more ...any) (paths []string) {
	dir := s.t.TempDir()
	for n := first; n <= last; n++ {
		in := examOf(s.t, study, who)
		d, err1 := dicom.Decode(in.data, in.syntax, dicom.Limits{})
		d.SetStrings(dicom.SOPInstanceUID, fmt.Sprint(in.series, ".", n))
		for pair := range slices.Chunk(more, 2) {
			switch tag := pair[0].(dicom.Tag); value := pair[1].(type) {
			case string:
				d.SetStrings(tag, value)
			case dicom.Element:
				value.Tag = tag
				d.Set(value)
			case []byte:
				d.Set(dicom.Element{Tag: tag, VR: dicom.OW, Value: value})
			case []*dicom.Dataset:
				dicom.SetItems(d, tag, value...)
			}
		}
		file, err2 := d.Encode(dicom.AppendMeta(nil, in.class, d.String(dicom.SOPInstanceUID), in.syntax, "2.25.1", "TEST", ""), in.syntax)
		paths = append(paths, filepath.Join(dir, fmt.Sprint(n)))
		if err := errors.Join(err1, err2, os.WriteFile(paths[len(paths)-1], file, 0o600)); err != nil {
			s.t.Fatal(err)
		}
	}
	return paths
}

func (s shift) sendAs(title string, files []string) {
	s.t.Helper()
	dcmtkRun(s.t, []string{"TCP_NODELAY=1"}, "storescu", slices.Concat([]string{"-R", "-aet", title}, s.node.target(), files)...)
	(&testRing{t: s.t}).awaitStatus(s.node, "has indexed every instance", func(s health.Status) bool { return s.Waiting == 0 })
}

func (s shift) send(study, images int, who string, more ...any) string {
	s.t.Helper()
	s.sendAs("CT1", s.files(study, 1, images, who, more...))
	return examOf(s.t, study, who).study
}

func (s shift) find(model string, keys ...string) string {
	s.t.Helper()
	args := []string{"-v", model, "-aet", "CT1"}
	for _, key := range keys {
		args = append(args, "-k", key)
	}
	_, answers, _ := strings.Cut(dcmtkRun(s.t, nil, "findscu", append(args, s.node.target()...)...), "Find Response")
	return answers
}

// get returns the files of a study as getscu receives them.
func (s shift) get(title, study string) (sets []*dicom.Dataset) {
	s.t.Helper()
	dir := s.t.TempDir()
	dcmtkRun(s.t, []string{"TCP_NODELAY=1"}, "getscu", append([]string{"-S", "-aet", title, "-od", dir, "-k", "0008,0052=STUDY", "-k", "0020,000D=" + study}, s.node.target()...)...)
	names, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, name := range names {
		in, err := fileInstance(name)
		if err != nil {
			s.t.Fatal(err)
		}
		d, err := dicom.Decode(in.data, in.syntax, dicom.Limits{})
		if err != nil {
			s.t.Fatal(err)
		}
		sets = append(sets, d)
	}
	return sets
}

// wantEverywhere checks a value in the answer to a query, and in each of some files.
func (s shift) wantEverywhere(study string, files int, tag dicom.Tag, want string) {
	s.t.Helper()
	if got := s.find("-S", "0008,0052=SERIES", "0020,000D="+study, tag.Keyword()); !strings.Contains(got, "["+want) {
		s.t.Errorf("%s: want %s in the answer %s", tag.Keyword(), want, got)
	}
	sets := s.get("CT1", study)
	if i := slices.IndexFunc(sets, func(d *dicom.Dataset) bool { return d.String(tag) != want }); i >= 0 || len(sets) != files {
		s.t.Errorf("%s: %d files, and file %d has not %s", tag.Keyword(), len(sets), i, want)
	}
}

func (s shift) warnings(study string) string {
	s.t.Helper()
	response, err := http.Get("http://" + s.node.HTTP + "/dicom-web/studies/" + study + "/metadata")
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	return strings.Join(response.Header.Values("Osteon-Warning"), " ")
}

func (s shift) resolve(answer string) (made admin.Correction) {
	s.t.Helper()
	s.decode(&made, "qc", "resolve", s.awaitQuestions(1)[0].ID, answer, "--reason", "checked")
	return made
}

const (
	annRoe = "A1 N ROE^ANN 19700101 F"
	bobPoe = "B2 N POE^BOB 19550505 M"
)

func TestDCMTKSendsACorrectedStudyAgain(t *testing.T) {
	s := newShift(t, "")
	right := []any{dicom.Laterality, "R", dicom.StudyDescription, "KNEE R", dicom.AccessionNumber, "OLD"}
	study := s.send(1, 300, annRoe, right...)
	s.wantEverywhere(study, 300, dicom.Laterality, "R")
	s.ahead.Add(int64(4 * 24 * time.Hour)) // a recent study would need no curator
	s.send(1, 300, annRoe, dicom.Laterality, "L", dicom.StudyDescription, "KNEE L", dicom.AccessionNumber, "NEW")
	q := s.awaitQuestions(1)[0]
	s.says("qc show "+q.ID, "300 of this study", "Laterality R L", "AccessionNumber OLD NEW", "AE CT1")
	s.says("study show "+study, "a curator has yet to decide")
	if got := s.warnings(study); got != "newer-version-waits" {
		t.Errorf("the warnings are %q", got)
	}
	made := s.resolve("serve")
	if s.awaitQuestions(0); s.warnings(study) != "" || !slices.Contains(made.Touched.Consequences.Recipients, "AE CT1") {
		t.Errorf("the warnings are %q, after %+v", s.warnings(study), made.Touched.Consequences)
	}
	s.wantEverywhere(study, 300, dicom.Laterality, "L")
	s.wantEverywhere(study, 300, dicom.StudyDescription, "KNEE L")
	s.says("study list --accession NEW", study)
	if lines := strings.Count(s.run("qc", "history").out, "checked"); lines != 3 {
		t.Errorf("the history has %d entries, want the answer and its two corrections", lines)
	}
	s.does(fmt.Sprint("qc undo ", made.Number, " --reason mistake"))
	s.wantEverywhere(study, 300, dicom.Laterality, "R")
	s.says("study list --accession OLD", study)

	s.resolve("serve")
	s.send(1, 300, annRoe, right...) // the technician takes the change back
	s.resolve("serve")
	s.wantEverywhere(study, 300, dicom.Laterality, "R")
	s.send(1, 300, annRoe, dicom.Laterality, "L", dicom.StudyDescription, "KNEE L", dicom.AccessionNumber, "NEW")
	s.awaitQuestions(1)
}

func TestDCMTKSendsMoreImagesAgainThanStudiesMayBeDeleted(t *testing.T) {
	s := newShift(t, "")
	study := s.send(1, 1100, annRoe, dicom.Laterality, "R")
	s.send(1, 1100, annRoe, dicom.Laterality, "L", dicom.PixelData, make([]byte, 98))
	id := s.awaitQuestions(1)[0].ID
	s.says("qc show "+id, "PixelData")
	s.says("qc discard "+id, "discarded 1100 versions")
	s.awaitQuestions(0)
	s.wantEverywhere(study, 1100, dicom.Laterality, "R")
}

func TestDCMTKTakesAnotherPersonBack(t *testing.T) {
	s := newShift(t, "")
	s.send(1, 2, annRoe)
	s.send(1, 2, bobPoe)
	s.resolve("serve")
	s.send(1, 2, annRoe)
	s.refuses("qc|resolve|"+s.awaitQuestions(1)[0].ID+"|serve|--reason|x", "former patient")
}

func TestDCMTKGroupsTheOrderOfAStranger(t *testing.T) {
	s := newShift(t, "")
	s.order("ANN", 2)
	requests := []*dicom.Dataset{dicom.ItemWith(dicom.AccessionNumber, "BOB"), dicom.ItemWith(dicom.AccessionNumber, "ANN")}
	study := s.send(1, 1, bobPoe, dicom.AccessionNumber, "BOB", dicom.RequestAttributesSequence, requests)
	s.awaitText("qc list --kind order", study, true)
	s.does("study move " + study + " --patient B2^^^N --new --reason checked")
	s.awaitText("study list --accession ANN", study, false)

	// An item may name its order by the UID alone.
	s.order("G4", 4)
	requests = []*dicom.Dataset{dicom.ItemWith(dicom.StudyInstanceUID, examOf(t, 4, annRoe).study)}
	grouped := s.send(3, 1, annRoe, dicom.AccessionNumber, "G3", dicom.RequestAttributesSequence, requests)
	s.report("G4")
	s.awaitReports(grouped, 1)
}

func TestDCMTKSendsOneImageOfASeriesAgain(t *testing.T) {
	s := newShift(t, "")
	study := s.send(1, 4, annRoe, dicom.Laterality, "R")
	s.send(1, 1, annRoe, dicom.Laterality, "L")
	if made := s.resolve("serve"); len(made.Touched.Consequences.Warnings) != 1 {
		t.Errorf("the answer warns of %q", made.Touched.Consequences.Warnings)
	}
	if left := slices.DeleteFunc(s.get("CT1", study), func(d *dicom.Dataset) bool { return d.String(dicom.Laterality) == "R" }); len(left) != 1 {
		t.Errorf("%d images are of the left side, want 1", len(left))
	}
}

func TestDCMTKSendsAStudyAgainAsAnotherPerson(t *testing.T) {
	s := newShift(t, "")
	study := s.send(1, 3, annRoe)
	s.send(1, 3, bobPoe)
	s.awaitQuestions(1)
	if got := s.warnings(study); got != "patient-in-question newer-version-waits" {
		t.Errorf("the warnings are %q", got)
	}
	s.refuses("share|create|"+study, "in question")
	made := s.resolve("serve")
	s.awaitQuestions(0)
	s.wantEverywhere(study, 3, dicom.PatientName, "POE^BOB")
	s.does(fmt.Sprint("qc undo ", made.Number, " --reason mistake"))
	s.wantEverywhere(study, 3, dicom.PatientName, "ROE^ANN")
	s.resolve("keep")
	if s.awaitQuestions(0); s.warnings(study) != "" {
		t.Errorf("the warnings are %q", s.warnings(study))
	}

	// One image as another person must not take the other two along.
	part := s.send(2, 3, annRoe)
	s.send(2, 1, bobPoe)
	s.resolve("serve")
	s.awaitQuestions(1, "--kind=patient")
	s.says("study list --patient A1", part)
}

func TestDCMTKCorrectsItsOwnStudies(t *testing.T) {
	s := newShift(t, "")
	s.does("ae add CT2 --from 127.0.0.1 --corrects-own") // the flag of 1.0.0 is still accepted
	var studies []string
	for n := range 5 {
		studies = append(studies, s.send(n+1, 2, annRoe, dicom.Laterality, "R"))
	}
	s.send(2, 2, bobPoe, dicom.Laterality, "R")
	s.send(3, 2, annRoe, dicom.Laterality, "R", dicom.PixelData, make([]byte, 98))
	s.sendAs("CT2", s.files(4, 1, 2, annRoe, dicom.Laterality, "L"))
	s.send(1, 2, "A1 N ROE^ANNE 19700101 F", dicom.Laterality, "L")
	s.awaitText("qc history", "sent again by CT1", true)
	s.awaitQuestions(3)
	s.wantEverywhere(studies[0], 2, dicom.Laterality, "L")
	s.wantEverywhere(studies[0], 2, dicom.PatientName, "ROE^ANNE")

	// A later resend shows that the job has passed the undone and the old study.
	s.does("qc undo 1 --reason mistake")
	s.ahead.Add(int64(4 * 24 * time.Hour))
	late := s.send(6, 1, annRoe, dicom.Laterality, "R")
	s.send(5, 2, annRoe, dicom.Laterality, "L")
	s.send(6, 1, annRoe, dicom.Laterality, "L")
	s.awaitText("qc history", late, true)
	s.awaitQuestions(5)
}

// tell sends an HL7 message about Ann Roe, and waits until it is applied.
func (s shift) tell(kind string, segments ...string) {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.node.HL7)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	text := fmt.Sprintf("MSH|^~\\&|HIS||OSTEON||%s||%s|%d|P|2.3.1\rPID|||A1^^^N||ROE^ANN||19700101|F\r%s\r",
		time.Now().Format("20060102150405"), kind, time.Now().UnixNano(), strings.Join(segments, "\r"))
	err = hl7.WriteFrame(conn, []byte(text))
	if ack, failed := hl7.ReadFrame(bufio.NewReader(conn), 1<<16); !bytes.Contains(ack, []byte("MSA|AA|")) {
		s.t.Fatalf("got %q, %v, %v", ack, err, failed)
	}
	s.awaitText("hl7 log --json", `"waiting"`, false)
}

func (s shift) order(number string, study int) {
	s.t.Helper()
	start := "^^^" + time.Now().Format("20060102") + "0900"
	s.tell("ORM^O01", "ORC|NW|"+number+"|"+number+"||||"+start+"|||||^WELBY^MARCUS",
		fmt.Sprintf("OBR|1|%[1]s|%[1]s|C^Chest||||||||||||^WELBY^MARCUS||%[1]s|R%[1]s|S%[1]s||||CT|||%s", number, start),
		"ZDS|"+examOf(s.t, study, annRoe).study+"^^Application^DICOM")
}

func (s shift) report(number string) {
	s.t.Helper()
	s.tell("ORU^R01", fmt.Sprintf("OBR|1|||C^Chest||||||||||||||%s|||||||F", number), "OBX|1|TX|||Findings of "+number)
}

// rest lets the studies become stable, and waits until the worklist has only some orders.
func (s shift) rest(open ...string) {
	s.t.Helper()
	s.ahead.Add(int64(61 * time.Minute))
	s.await(fmt.Sprint("the worklist has only ", open), func() bool {
		got := s.find("-W", "AccessionNumber")
		return strings.Count(got, "(Pending)") == len(open) && !slices.ContainsFunc(open, func(n string) bool { return !strings.Contains(got, "["+n) })
	})
}

func (s shift) awaitReports(study string, n int) {
	s.t.Helper()
	s.await(fmt.Sprint(study, " has ", n, " reports"), func() bool {
		return strings.Count(s.find("-S", "0008,0052=SERIES", "0020,000D="+study, "Modality=SR"), "(Pending)") == n
	})
}

func (s shift) notify(r dimse.NRequest) {
	s.t.Helper()
	client, err := connect(s.t.Context(), s.node, []dul.ProposedContext{{ID: 1, AbstractSyntax: r.SOPClass, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}}})
	if err != nil {
		s.t.Fatal(err)
	}
	defer client.Close()
	if got, err := client.Notify(s.t.Context(), r); err != nil || got.Status != dimse.StatusSuccess {
		s.t.Fatalf("got %+v, %v", got, err)
	}
}

// perform reports a completed step with some images. DCMTK has no program for that.
func (s shift) perform(study, images int, scheduled ...any) {
	s.t.Helper()
	in := examOf(s.t, study, annRoe)
	r := dimse.NRequest{Field: dimse.NCreateRQ, SOPClass: dimse.ModalityPerformedStep, SOPInstance: in.study + ".9"}
	r.Dataset = dicom.ItemWith(dicom.PatientID, "A1", dicom.PerformedProcedureStepStatus, "IN PROGRESS")
	dicom.SetItems(r.Dataset, dicom.ScheduledStepAttributesSequence, dicom.ItemWith(append(scheduled, dicom.StudyInstanceUID, in.study)...))
	s.notify(r)
	series := dicom.ItemWith(dicom.SeriesInstanceUID, in.series)
	var listed []*dicom.Dataset
	for n := range images {
		listed = append(listed, dicom.ItemWith(dicom.ReferencedSOPClassUID, in.class, dicom.ReferencedSOPInstanceUID, fmt.Sprint(in.series, ".", n+1)))
	}
	dicom.SetItems(series, dicom.ReferencedImageSequence, listed...)
	r.Field, r.Dataset = dimse.NSetRQ, dicom.ItemWith(dicom.PerformedProcedureStepStatus, "COMPLETED")
	dicom.SetItems(r.Dataset, dicom.PerformedSeriesSequence, series)
	s.notify(r)
}

func TestDCMTKScansTwoOrdersAsOneStudy(t *testing.T) {
	s := newShift(t, "")
	s.order("G1", 1)
	s.order("G2", 2)
	s.order("G3", 3)
	s.report("G2") // before its images
	requests := []*dicom.Dataset{dicom.ItemWith(dicom.AccessionNumber, "G1"), dicom.ItemWith(dicom.AccessionNumber, "G2")}
	study := s.send(1, 2, annRoe, dicom.Modality, "CT", dicom.AccessionNumber, "G1", dicom.RequestAttributesSequence, requests)
	s.report("G1")
	s.awaitReports(study, 2)
	for _, number := range []string{"G1", "G2", "G*"} {
		s.await("a query finds "+number, func() bool {
			return strings.Count(s.find("-S", "0008,0052=STUDY", "0020,000D", "AccessionNumber="+number), study) == 1
		})
		s.says("study list --accession "+number, study)
	}
	s.says("study list --search g2", study)
	if got := s.ask("/fhir/ImagingStudy?identifier=G2", ""); !strings.Contains(got, study) {
		t.Errorf("FHIR answers %s", got)
	}
	s.rest("G3")
	s.does("study reject " + study + " --for worklist")
	s.rest("G1", "G2", "G3")
}

func TestDCMTKSendsStudiesThatMissTheirOrders(t *testing.T) {
	s := newShift(t, "")
	for n, number := range []string{"BARE", "MPPS", "LATE", "FORM", "STRANGER", "KEPT"} {
		s.order(number, n+1)
	}
	bare := s.send(1, 1, annRoe, dicom.Modality, "CT", dicom.AccessionNumber, "", dicom.StudyDescription, "")
	s.report("BARE")
	s.awaitReports(bare, 1)
	s.perform(12, 0, dicom.AccessionNumber, "MPPS", dicom.RequestedProcedureID, "RMPPS", dicom.ScheduledProcedureStepID, "SMPPS")
	unscheduled := s.send(13, 1, annRoe, dicom.Modality, "CT", dicom.AccessionNumber, "")
	s.send(4, 1, annRoe, dicom.Modality, "OT", dicom.AccessionNumber, "FORM") // a scanned referral
	stranger := s.send(15, 1, bobPoe, dicom.Modality, "CT", dicom.AccessionNumber, "STRANGER")
	if q := s.awaitQuestions(1)[0]; q.Kind != "order" || q.Study != stranger {
		t.Errorf("the question is %+v", q)
	}
	s.rest("LATE", "FORM", "STRANGER", "KEPT")
	s.awaitText("study list --accession BARE", "BARE Chest", true)

	s.report("LATE")
	s.ahead.Add(int64(25 * time.Hour))
	s.refuses("study|correct|"+stranger+"|--order|LATE|--reason|x", "for another patient")
	s.refuses("study|correct|"+unscheduled+"|--order|NONE|--reason|x", "no order has")
	s.does("study correct " + unscheduled + " --order LATE --reason ordered")
	s.awaitReports(unscheduled, 1)
	s.rest("FORM", "STRANGER", "KEPT")

	// The supplied number shows that the job has seen the stable study.
	s.says("worklist finish mpps", "until MPPS")
	kept := s.send(6, 1, annRoe, dicom.Modality, "CT", dicom.AccessionNumber, "")
	s.rest("FORM", "STRANGER", "KEPT")
	s.awaitText("study list --accession KEPT", kept, true)
	s.rest("FORM", "STRANGER", "KEPT")
}

func TestDCMTKSendsFewerImagesThanWereAnnounced(t *testing.T) {
	s := newShift(t, "")
	s.perform(1, 40)
	study := s.send(1, 1, annRoe)
	s.awaitText("study show "+study, "1 of 40 announced", true)
	var list struct{ Studies []struct{ Missing int } }
	if err := json.Unmarshal([]byte(s.ask("/api/v1/search/list", `{"limit":10}`)), &list); err != nil || list.Studies[0].Missing != 39 || s.warnings(study) != "images-missing" {
		t.Errorf("the list is %+v, %v; the warnings are %q", list, err, s.warnings(study))
	}
	s.send(1, 40, annRoe)
	s.awaitText("study show "+study, "incomplete", false)

	in := examOf(t, 2, annRoe)
	s.send(2, 2, annRoe)
	request := &dimse.CommitmentRequest{TransactionUID: "2.25.7"}
	for n := range 5 {
		request.Instances = append(request.Instances, dimse.Reference{SOPClass: in.class, SOPInstance: fmt.Sprint(in.series, ".", n+1)})
	}
	client, err := connect(t.Context(), s.node, []dul.ProposedContext{
		{ID: 1, AbstractSyntax: dimse.StorageCommitmentClass, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}},
		{ID: 3, AbstractSyntax: in.class, TransferSyntaxes: []string{in.syntax}},
	})
	if err == nil {
		defer client.Close()
		err = client.RequestCommitment(t.Context(), request)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.awaitText("study show "+in.study, "2 of 5 announced", true)
	s.send(2, 5, annRoe)
	s.awaitText("study show "+in.study, "incomplete", false)

	large := noiseInstance(2, 1, 9, 1<<20, 1)
	half := io.MultiReader(bytes.NewReader(large.data[:len(large.data)/2]), iotest.ErrReader(io.ErrClosedPipe))
	if _, err := client.Store(t.Context(), dimse.StoreArgs{SOPClass: large.class, SOPInstance: large.uid, Syntax: large.syntax, Data: half}); err == nil {
		t.Fatal("half an image was stored")
	}
	s.awaitText("study show "+in.study, "5 of 6 announced", true)

	s.awaitText("qc incomplete list", in.study, true) // the ring learns it a second after the node
	s.says("qc incomplete accept --all --reason lost", "Studies accepted: 1.")
	s.awaitText("study show "+in.study, "incomplete", false)
	s.perform(3, 4)
	s.awaitText("study show "+s.send(3, 1, annRoe), "1 of 4 announced", true)
	s.says("qc incomplete excuse TEST", "Images no longer expected: 3.")
	s.says("qc incomplete list", "No study lacks", "Excused devices: TEST")
}

func TestDCMTKLeavesItsHistory(t *testing.T) {
	s := newShift(t, "")
	s.says("ae show CT1", "last heard: never")
	s.order("A7", 1)
	dcmtkRun(t, nil, "echoscu", append([]string{"-aet", "CT1"}, s.node.target()...)...)
	s.awaitText("ae list", "never", false)
	const step = "ScheduledProcedureStepSequence[0]."
	s.find("-W", "PatientName=ROE*", step+"Modality=CT", step+"ScheduledProcedureStepStartDate=20010101")
	s.find("-W", step+"Modality=MR", step+"ScheduledProcedureStepStartDate=20010101")
	s.does("ae set CT1 --issuer SOUTH")
	s.find("-W", step+"Modality=CT")
	move := []string{"-S", "-aet", "CT1", "-aem", "ct1", "-k", "0008,0052=STUDY", "-k", "0020,000D=1.2"}
	if exec.CommandContext(t.Context(), dcmtkPath(t, "movescu"), append(move, s.node.target()...)...).Run() == nil {
		t.Error("the move to an unknown destination succeeded")
	}
	s.says("ae show CT1", "C-ECHO", "PatientName=(hidden), Modality=CT, ScheduledProcedureStepStartDate=20010101",
		"nothing found; without ScheduledProcedureStepStartDate, 1 entry matches", "without all keys, 1 entry matches",
		"without the device's issuer and view, 1 entry matches", "the move destination ct1 is not registered with an address, but CT1 is")
	if got := s.run("audit", "list", "--json").out; strings.Contains(got, "ROE") {
		t.Errorf("the audit log has a name: %s", got)
	}
}
