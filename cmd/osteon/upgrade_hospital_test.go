//go:build full && long && linux

package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
)

// scheduled returns the study and the patient's name that a modality gets for an accession number.
// Both are empty if the worklist has no such entry.
func (s *upgradeSide) scheduled(accession string) (study, name string) {
	s.t.Helper()
	client := s.associate("CT1", dimse.ModalityWorklistFind)
	defer client.Close()
	query := dimse.QueryArgs{SOPClass: dimse.ModalityWorklistFind, Identifier: dicom.ItemWith(
		dicom.AccessionNumber, accession, dicom.StudyInstanceUID, "", dicom.PatientName, "")}
	for match, err := range client.Find(s.t.Context(), query) {
		s.noError(err)
		if study != "" {
			s.t.Errorf("the worklist has %s twice", accession)
		}
		study, name = match.String(dicom.StudyInstanceUID), match.String(dicom.PatientName)
	}
	return study, name
}

func (s *upgradeSide) awaitUnscheduled(accession string) {
	s.t.Helper()
	s.await(accession+" leaves the worklist", func() bool {
		study, _ := s.scheduled(accession)
		return study == ""
	})
}

// beginStep begins a performed procedure step for a study's scheduled step SPS7.
func (s *upgradeSide) beginStep(uid, study string) {
	s.t.Helper()
	d := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "IN PROGRESS")
	dicom.SetItems(d, dicom.ScheduledStepAttributesSequence,
		dicom.ItemWith(dicom.StudyInstanceUID, study, dicom.ScheduledProcedureStepID, "SPS7"))
	s.reportStep(dimse.NCreateRQ, uid, d)
}

func (s *upgradeSide) completeStep(uid string) {
	s.t.Helper()
	s.reportStep(dimse.NSetRQ, uid, dicom.ItemWith(dicom.PerformedProcedureStepStatus, "COMPLETED"))
}

func (s *upgradeSide) reportStep(field uint16, uid string, d *dicom.Dataset) {
	s.t.Helper()
	client := s.associate("CT1", dimse.ModalityPerformedStep)
	defer client.Close()
	response, err := client.Notify(s.t.Context(), dimse.NRequest{
		Field: field, SOPClass: dimse.ModalityPerformedStep, SOPInstance: uid, Dataset: d,
	})
	if err != nil || response.Status != dimse.StatusSuccess {
		s.t.Fatalf("step %s: status %04XH %q, %v", uid, response.Status, response.ErrorComment, err)
	}
}

// oldWorklist begins an exam before the upgrade, and completes it afterwards.
func oldWorklist(old *upgradeSide) upgradeChecks {
	today := strings.Replace(worklistEntry, "20260301", time.Now().Format("20060102"), 1)
	old.command("worklist", "add", savedAs(old.t, today))
	old.beginStep("2.25.78", "2.25.77")
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		if study, name := now.scheduled("ACC7"); study != "2.25.77" || name != "Test^Worklist" {
			now.t.Errorf("the worklist has the study %q of the patient %q", study, name)
		}
		now.completeStep("2.25.78")
		now.awaitUnscheduled("ACC7")
	}}
}

// oldWorkitem claims a workitem before the upgrade. Only that claim can complete it afterwards.
func oldWorkitem(old *upgradeSide) upgradeChecks {
	const item, claim = "/dicom-web/workitems/2.25.900", "2.25.901"
	old.wantHTTP(201, old.token, "POST", "/dicom-web/workitems?2.25.900", workitemBody)
	old.wantHTTP(200, old.token, "PUT", item+"/state", stateBody("IN PROGRESS", claim))
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.wantHTTP(200, now.token, "POST", item+"?"+claim, workitemDone)
		now.wantHTTP(400, now.token, "PUT", item+"/state", stateBody("COMPLETED", "2.25.999"))
		now.wantHTTP(200, now.token, "PUT", item+"/state", stateBody("COMPLETED", claim))
		shown := now.wantHTTP(200, now.token, "GET", item, "")
		now.wantText("the workitem", shown, "Segment", "COMPLETED")
	}}
}

func oldPatientLinks(old *upgradeSide) upgradeChecks {
	north := old.storeImage(5500, dicom.IssuerOfPatientID, "NORTH")
	south := old.storeImage(5501, dicom.IssuerOfPatientID, "SOUTH")
	old.storeImage(5502, dicom.IssuerOfPatientID, "WEST")
	old.command("patient", "link", "P5500^^^NORTH", "P5501^^^SOUTH", "--reason", "one person")
	old.command("patient", "link", "P5500^^^NORTH", "P5502^^^WEST", "--reason", "one person")
	old.command("patient", "unlink", "P5500^^^NORTH", "P5502^^^WEST", "--reason", "twins")
	portal := old.newToken("portal", "read", "--follow-links")
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		now.wantStudies(portal, "PatientID=P5500", north, south)
		now.command("patient", "unlink", "P5500^^^NORTH", "P5501^^^SOUTH", "--reason", "twins")
		now.wantStudies(portal, "PatientID=P5500", north)
	}}
}

// addSender registers an HL7 sender. Its name is also its application and its issuer.
func (s *upgradeSide) addSender(name string, flags ...string) {
	s.t.Helper()
	add := []string{"hl7", "sender", "add", name, "--from", "127.0.0.1", "--issuer", name}
	s.command(append(add, flags...)...)
	s.settle()
}

// applyHL7 sends a message, and returns its entry in the log once the ring has applied it.
func (s *upgradeSide) applyHL7(sender, kind, control string, segments ...string) inbox.Entry {
	s.t.Helper()
	conn, err := s.at.dial(s.t.Context(), "tcp", s.at.HL7)
	s.noError(err)
	defer conn.Close()
	s.noError(conn.SetDeadline(time.Now().Add(ringPatience)))
	header := fmt.Sprintf(`MSH|^~\&|%s||OSTEON||%s||%s|%s|P|2.5.1`,
		sender, hl7.FormatTime(time.Now()), kind, control)
	s.noError(hl7.WriteFrame(conn, []byte(header+"\r"+strings.Join(segments, "\r")+"\r")))
	answer, err := hl7.ReadFrame(bufio.NewReader(conn), 1<<20)
	if err != nil || !bytes.Contains(answer, []byte("MSA|AA|"+control)) {
		s.t.Fatalf("%s gets the answer %q, %v", kind, answer, err)
	}
	var logged inbox.Entry
	s.await(kind+" no longer waits", func() bool {
		for _, logged = range s.hl7Log(sender) {
			if logged.ControlID == control {
				return logged.State != inbox.Waiting
			}
		}
		return false
	})
	if logged.State != inbox.Applied {
		s.t.Fatalf("%s is not applied: %+v", kind, logged)
	}
	return logged
}

func (s *upgradeSide) hl7Log(sender string) []inbox.Entry {
	s.t.Helper()
	log, _, err := s.at.admin().HL7Log(s.t.Context(), url.Values{"sender": {sender}}, 100)
	s.noError(err)
	return log
}

func oldHL7Log(old *upgradeSide) upgradeChecks {
	const pid = "PID|1||P5600||Logged^Lena||19610203|F"
	old.addSender("HIS", "--timezone", "Europe/Berlin", "--field", "accession=ORC-2.1")
	first := old.applyHL7("HIS", "ADT^A08", "1", pid)
	sender := func(now *upgradeSide) {
		shown := now.command("hl7", "sender", "show", "HIS")
		now.wantText("the sender", shown, "127.0.0.1", "Europe/Berlin", "ORC-2.1")
	}
	return upgradeChecks{restored: sender, upgraded: func(now *upgradeSide) {
		sender(now)
		now.wantText("the logged message", now.command("hl7", "log", first.ID), pid)
		ofPatient := now.command("hl7", "log", "--patient", "P5600^^^HIS")
		now.wantText("the patient's log", ofPatient, first.ID)
		late := now.storeImage(5600, dicom.IssuerOfPatientID, "HIS", dicom.PatientName, "LOGGED^LENA")
		now.await("the old message corrects a later image", func() bool {
			return now.served(late, dicom.PatientName) == "Logged^Lena"
		})
		now.applyHL7("HIS", "ADT^A08", "1", pid) // a repeat gets no entry
		now.applyHL7("HIS", "ADT^A08", "2", pid)
		if log := now.hl7Log("HIS"); len(log) != 2 || !reflect.DeepEqual(log[1], first) {
			now.t.Errorf("the log has %+v, want a new entry and %+v", log, first)
		}
	}}
}

// obrOf returns the OBR segment of the order with the accession number AN, up to its modality.
func obrOf(n int) string {
	return fmt.Sprintf("OBR|1|PL%d||CTH^CT head^L||||||||||||||A%[1]d|RP1|SPS1||||CT", n)
}

func oldOrders(old *upgradeSide) upgradeChecks {
	order := func(s *upgradeSide, action string, n int) {
		s.applyHL7("ORDERS", "ORM^O01", fmt.Sprint(action, n), "PID|1||P5700||Ordered^Olga||19610203",
			fmt.Sprintf("ORC|%s|PL%d", action, n), obrOf(n))
	}
	old.addSender("ORDERS")
	order(old, "NW", 5700)
	order(old, "NW", 5701)
	order(old, "CA", 5701)
	want, _ := old.scheduled("A5700")
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		if study, name := now.scheduled("A5700"); study != want || name != "Ordered^Olga" {
			now.t.Errorf("the worklist has the study %q of %q, want %q", study, name, want)
		}
		if study, _ := now.scheduled("A5701"); study != "" {
			now.t.Error("the cancelled order is back in the worklist")
		}
		now.applyHL7("ORDERS", "ADT^A08", "rename", "PID|1||P5700||Married^Olga||19610203")
		now.await("the old order follows its patient", func() bool {
			_, name := now.scheduled("A5700")
			return name == "Married^Olga"
		})
		order(now, "CA", 5700)
		now.awaitUnscheduled("A5700")
	}}
}

func oldMerge(old *upgradeSide) upgradeChecks {
	prior := []any{dicom.PatientID, "TEMP", dicom.IssuerOfPatientID, "MERGES", dicom.PatientName, "TRAUMA^ONE"}
	old.addSender("MERGES")
	early := old.storeImage(5800, prior...)
	old.applyHL7("MERGES", "ADT^A40", "1", "PID|1||P5800||Merged^Mia||19610203|F", "MRG|TEMP")
	merged := func(now *upgradeSide, in instance) {
		if got := now.served(in, dicom.PatientID); got != "P5800" {
			now.t.Errorf("study %s has the Patient ID %q, want P5800", in.study, got)
		}
	}
	return upgradeChecks{
		upgraded: func(now *upgradeSide) {
			merged(now, early)
			merged(now, now.storeImage(5801, prior...))
		},
		restored: func(now *upgradeSide) { merged(now, now.storeImage(5800, prior...)) },
	}
}

// oldWaitingReport sends a report before the upgrade, and its image afterwards.
func oldWaitingReport(old *upgradeSide) upgradeChecks {
	const finding = "No haemorrhage."
	old.addSender("REPORTS")
	old.applyHL7("REPORTS", "ORU^R01", "1", "PID|1||P5900||Test^Study5900", obrOf(5900)+"|F",
		"OBX|1|TX|&GDT||"+finding+"||||||F")
	return upgradeChecks{upgraded: func(now *upgradeSide) {
		in := now.storeImage(5900, dicom.IssuerOfPatientID, "REPORTS")
		path := "/dicom-web/studies/" + in.study
		now.await("the study has the report", func() bool {
			return strings.Contains(now.wantHTTP(200, now.token, "GET", path, ""), finding)
		})
	}}
}
