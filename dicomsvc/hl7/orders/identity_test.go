package orders

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/identity"
	"osteon/erasure/place"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
	"osteon/raft/catalog"
)

const (
	name      = dicom.PatientName
	patientID = dicom.PatientID
	issuer    = dicom.IssuerOfPatientID
	born      = dicom.PatientBirthDate

	nina = "PID|1||100^^^NORTH||NORD^NINA||19400101"
	sam  = "PID|1||100^^^SOUTH||SUED^SAM||19600101"
)

var aes = map[string]catalog.AE{
	"CTN": {Issuer: "NORTH"}, "CTS": {Issuer: "SOUTH"},
	"VIEW":   {Views: []catalog.View{{Keys: []catalog.Key{key(issuer, "NORTH")}}}},
	"MR":     {Views: []catalog.View{{Keys: []catalog.Key{key(dicom.Modality, "MR")}}}},
	"CLINIC": {Issuer: "NORTH", Views: []catalog.View{{Keys: []catalog.Key{key(dicom.InstitutionName, "CLINIC*")}}}},
	"BOTH":   {Issuer: "NORTH", Views: []catalog.View{{Keys: []catalog.Key{key(issuer, "*TH")}}}},
}

func ae(title string) catalog.Principal {
	return catalog.Principal{Kind: catalog.PrincipalAE, Name: title}
}

// twoHospitals has an order of each hospital, with equal IDs and numbers.
func twoHospitals(t *testing.T) *ward {
	t.Parallel()
	w := newWard(t)
	w.sender.Issuers = []string{inbox.AnyIssuer}
	w.send(orm, nina, "ORC|NW|1|1", seg("OBR", 18, "A1", 20, "S1", 24, "CT"), "ZDS|1.1")
	w.send(orm, sam, "ORC|NW|1|1", seg("OBR", 18, "A1", 20, "S1", 24, "MR"), "ZDS|1.2")
	return w
}

func workitem(pairs ...any) *dicom.Dataset {
	return dicom.ItemWith(append(pairs, dicom.ScheduledProcedureStepStartDateTime, "20260301", dicom.InputReadinessState, "READY",
		dicom.ScheduledProcedureStepPriority, "LOW", dicom.ProcedureStepLabel, "Read")...)
}

func performed(study string, pairs ...any) *dicom.Dataset {
	set := dicom.ItemWith(append(pairs, dicom.PerformedProcedureStepStatus, "IN PROGRESS")...)
	dicom.SetItems(set, dicom.ScheduledStepAttributesSequence, dicom.ItemWith(studyUID, study, stepID, "S1"))
	return set
}

func person(set *dicom.Dataset) string {
	return strings.Join([]string{set.String(patientID), set.String(issuer), set.String(name), set.String(born)}, "|")
}

func (w *ward) wantWorkitems(p catalog.Principal, want string, keys ...catalog.Key) {
	w.Helper()
	got := ""
	for set, err := range w.archive.Workflow().Workitems(w.Context(), p, keys, catalog.Extended{}) {
		w.must(err)
		got += person(set)
	}
	if got != want {
		w.Errorf("workitems of %q for %v: got %q, want %q", p.Name, keys, got, want)
	}
}

func TestWorklistObeysIssuerAndView(t *testing.T) {
	w := twoHospitals(t)
	for _, c := range []struct {
		title, want string
		keys        []catalog.Key
	}{
		{"CTN", "NORTH", nil}, {"CTS", "SOUTH", nil}, {"VIEW", "NORTH", nil}, {"MR", "SOUTH", nil},
		{"ANY", "NORTH\nSOUTH", nil}, {"BOTH", "NORTH\nSOUTH", nil},
		{"CTN", "NORTH", []catalog.Key{key(patientID, "100"), key(issuer, "")}},
		{"BOTH", "NORTH", []catalog.Key{key(patientID, "100")}},
		{"BOTH", "NORTH", []catalog.Key{key(accession, "A1")}},
		{"CTN", "SOUTH", []catalog.Key{key(patientID, "100"), key(issuer, "SOUTH")}},
		{"VIEW", "", []catalog.Key{key(issuer, "SOUTH")}},
	} {
		w.caller = ae(c.title)
		if got := w.list(c.keys, issuer); got != c.want {
			t.Errorf("%s asks for %v: got %q, want %q", c.title, c.keys, got, c.want)
		}
	}
}

func TestHospitalsLeaveEachOthersStepsAlone(t *testing.T) {
	w := twoHospitals(t)
	work, ctx := w.archive.Workflow(), t.Context()
	w.must(work.CreatePerformed(ctx, ae("CTN"), "9.1", performed("1.2", patientID, "100")))
	w.must(work.CreatePerformed(ctx, ae("CTN"), "9.2", performed("1.1", patientID, "100")))
	set := work.SetPerformed(ctx, ae("CTS"), "9.2", dicom.ItemWith(dicom.PerformedProcedureStepStatus, "COMPLETED"))
	_, get := work.Performed(ctx, ae("CTS"), "9.2")
	lines, err := work.PerformedSteps(ctx, ae("CTS"), 10)
	if !status.IsNotFound(set) || !status.IsNotFound(get) || len(lines) > 0 || err != nil {
		t.Errorf("the other hospital's step: N-SET %v, N-GET %v, list %v, %v", set, get, lines, err)
	}
	w.want("NORTH|STARTED\nSOUTH|SCHEDULED", issuer, progress)

	entry, err := work.WorklistItem(ctx, system, formerItem{"1.2", "S1"}.item())
	w.must(err)
	entry.SetStrings(issuer, "NORTH")
	if _, _, err := work.PutWorklistItem(ctx, system, entry); !errors.Is(err, status.ErrMalformed) {
		t.Errorf("replacing the other hospital's entry: got %v, want a refusal", err)
	}
	sameStudy := w.message(orm, nina, "ORC|NW|2", seg("OBR", 20, "S1"), "ZDS|1.2")
	_, err = w.svc.Apply(ctx, sameStudy)
	wantFault(t, err, hl7.CodeDuplicateKey, "PID-3")
	w.send(orm, sam, "ORC|CA|1|1")
	w.apply(sameStudy)
	w.send(orm, sam, "ORC|CA|1|1")
	w.want("NORTH|1.1\nNORTH|1.2", issuer, studyUID)
}

func TestWorkitemsStayWithTheirHospital(t *testing.T) {
	w := twoHospitals(t)
	work, ctx := w.archive.Workflow(), t.Context()
	_, err := work.CreateWorkitem(ctx, ae("CTS"), "9.1", workitem(patientID, "100"))
	w.must(err)
	w.must(work.UpdateWorkitem(ctx, ae("CTS"), "9.1", "", dicom.ItemWith(issuer, "")))
	w.wantWorkitems(ae("CTS"), "100|SOUTH||", key(patientID, "100"))
	for _, p := range []catalog.Principal{ae("CTN"), ae("VIEW")} {
		w.wantWorkitems(p, "")
		_, get := work.Workitem(ctx, p, "9.1")
		_, claim := work.ChangeWorkitemState(ctx, p, "9.1", "8.1", workflow.StateInProgress)
		_, cancel := work.CancelWorkitem(ctx, p, "9.1", p.Name, nil)
		for i, err := range []error{
			get, claim, cancel, work.UpdateWorkitem(ctx, p, "9.1", "", workitem()), work.SubscribeWorkitems(ctx, p, p.Name, "9.1", false, nil),
		} {
			if !errors.Is(err, workflow.WorkitemUnknown) {
				t.Errorf("request %d of %s: got %v, want an unknown workitem", i, p.Name, err)
			}
		}
	}
}

func TestWorkShowsThePresentPatient(t *testing.T) {
	w := twoHospitals(t)
	work, ctx := w.archive.Workflow(), t.Context()
	w.caller = ae("CTN")
	_, err := work.CreateWorkitem(ctx, w.caller, "9.1", workitem(patientID, "100", name, "NORD^NINA", born, "19400101"))
	w.must(err)
	w.must(work.CreatePerformed(ctx, w.caller, "9.2", performed("1.1", patientID, "100", name, "NORD^NINA", born, "19400101")))
	check := func(want, other string) {
		t.Helper()
		for i, tag := range map[int]dicom.Tag{0: patientID, 2: name, 3: born} {
			for asked, found := range map[string]string{want: want, other: ""} {
				k := key(tag, strings.Split(asked, "|")[i])
				w.wantFor([]catalog.Key{k}, found, patientID, issuer, name, born)
				w.wantWorkitems(w.caller, found, k)
			}
		}
		item, err1 := work.Workitem(ctx, w.caller, "9.1")
		step, err2 := work.Performed(ctx, w.caller, "9.2")
		w.must(errors.Join(err1, err2))
		if person(item) != want || person(step.Attributes) != want {
			t.Errorf("got workitem %s and step %s, want %s", person(item), person(step.Attributes), want)
		}
		// Neither a client that sends back what it read nor a sweep may make a merge permanent.
		w.must(work.UpdateWorkitem(ctx, w.caller, "9.1", "", item))
		entry, err := work.WorklistItem(ctx, system, formerItem{"1.1", "S1"}.item())
		w.must(err)
		w.must(w.svc.sweep(ctx, w.clock.Add(-sweepBack)))
		_, _, err = work.PutWorklistItem(ctx, system, entry)
		w.must(err)
	}
	const before, after = "100|NORTH|NORD^NINA|19400101", "200|NORTH|Weiß^Nina|19400202"
	attributes, err := dicom.ItemWith(name, "Weiß^Nina", born, "19400202").Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	merge, err := w.archive.Curation().CorrectAhead(ctx, system, catalog.Correction{
		ID: [16]byte{1}, Kind: catalog.MergePatient, PatientAttributes: attributes, Why: "one person",
		Patient: catalog.PatientKey{Issuer: "NORTH", ID: "100"}, To: catalog.PatientKey{Issuer: "NORTH", ID: "200"},
	})
	w.must(err)
	check(after, before)
	if expected, err := work.ExpectedPatients(ctx); !slices.Contains(expected, merge.To) {
		t.Errorf("expected patients: got %v, %v; want the survivor", expected, err)
	}
	_, err = w.archive.Curation().UndoCorrection(ctx, system, merge.Number, "two people")
	w.must(err)
	check(before, after)

	w.send("ADT^A08", "PID|1||100^^^NORTH||WEST^NINA||19400101")
	check("100|NORTH|WEST^NINA|19400101", after)
	_, err = work.CreateWorkitem(ctx, w.caller, "9.3", workitem(patientID, "100", name, "SUED^SAM", born, "19600101"))
	w.must(err)
	w.wantWorkitems(w.caller, "100|NORTH|SUED^SAM|19600101", key(dicom.SOPInstanceUID, "9.3"))
}

func TestViewHidesOnlyWorkThatSaysOtherwise(t *testing.T) {
	w := twoHospitals(t)
	w.caller = ae("CLINIC")
	w.want("NORTH", issuer)
	_, err := w.archive.Workflow().CreateWorkitem(t.Context(), system, "9.1", workitem(patientID, "7", dicom.InstitutionName, "OTHER"))
	w.must(err)
	w.wantWorkitems(ae("CLINIC"), "")
	w.wantWorkitems(ae("VIEW"), "")
	w.wantWorkitems(ae("BOTH"), "7|||")
}

func TestWorkitemEventsStayWithTheirHospital(t *testing.T) {
	w := twoHospitals(t)
	w.clock = time.Now().Add(time.Hour) // only recent events are repeated to a new listener
	work, ctx := w.archive.Workflow(), t.Context()
	for _, title := range []string{"CTN", "VIEW", "ANY"} {
		w.must(work.SubscribeWorkitems(ctx, system, title, workflow.AllWorkitems, false, nil))
	}
	_, err1 := work.CreateWorkitem(ctx, ae("CTS"), "9.1", workitem(patientID, "100"))
	_, err2 := work.CreateWorkitem(ctx, ae("CTN"), "9.2", workitem(patientID, "100"))
	w.must(errors.Join(err1, err2))
	for _, c := range []struct{ listener, title, first string }{
		{"ANY", "ANY", "9.1"}, {"CTN", "CTN", "9.2"}, {"ANY", "VIEW", "9.2"}, {"CTN", "ANY", "9.2"},
	} {
		next, stop := iter.Pull2(work.WorkitemEvents(ctx, ae(c.listener), c.title))
		event, err, _ := next()
		stop()
		if event == nil || event.SOPInstance != c.first {
			t.Errorf("%+v: the first event is %+v, %v", c, event, err)
		}
	}
}

// store adds a study of NINA.
func (w *ward) store(study string) {
	w.Helper()
	attributes, err := dicom.ItemWith(name, "NORD^NINA", born, "19400101").Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	results, _, err := w.svc.cfg.Catalog.Do(w.Context(), system, catalog.Add{Items: []catalog.AddItem{{Holders: []place.NodeID{{1}}, Instance: catalog.Instance{
		Version: catalog.VersionID{1}, SOPClassUID: "1.2.840.10008.5.1.4.1.1.2", TransferSyntaxUID: "1.2.840.10008.1.2.1", Size: 1,
		StudyInstanceUID: study, SeriesInstanceUID: "8.1", SOPInstanceUID: "8.2",
		PatientKey: catalog.PatientKey{Issuer: "NORTH", ID: "100"}, PatientAttributes: attributes,
	}}}})
	w.must(err)
	w.must(results[0].Err())
}

func TestOrderOfAnotherPersonIsNotRenamed(t *testing.T) {
	w := twoHospitals(t)
	w.caller = ae("CTN")
	w.send("ADT^A04", nina)
	mistyped := w.message(orm, "PID|1||100^^^NORTH||SUED^SAM||19600101", "ORC|NW|2", "OBR|1")
	effect := w.apply(mistyped)
	w.send("ADT^A08", "PID|1||100^^^NORTH||WEST^NINA||19400101")
	w.send("ADT^A08", "PID|1||100^^^NORTH||WEST^NINA||19400202")
	w.want("2|SUED^SAM|19600101\nA1|WEST^NINA|19400202", accession, name, born)

	ctx := t.Context()
	open, err := w.archive.Identities().Doubts(ctx, system)
	if len(open) != 1 || !effect.Doubt {
		t.Fatalf("got the questions %v, %v after %+v; want one", open, err, effect)
	}
	_, err = w.archive.Identities().Settle(ctx, system, open[0].ID, identity.AnswerApply, "checked")
	w.must(err)
	w.apply(mistyped)
	w.must(w.svc.sweep(ctx, w.clock.Add(-sweepBack)))
	w.want("WEST^NINA\nWEST^NINA", name)
}

func TestCorrectionPassesByAnotherPersonsWork(t *testing.T) {
	w := twoHospitals(t)
	w.store("1.1")
	attributes, err := dicom.ItemWith(name, "OST^OLGA", born, "19500505").Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	_, err = w.archive.Curation().CorrectAhead(t.Context(), system, catalog.Correction{
		ID: [16]byte{1}, Kind: catalog.CorrectPatient, PatientAttributes: attributes, Why: "false papers",
		Patient: catalog.PatientKey{Issuer: "NORTH", ID: "100"},
	})
	w.must(err)
	w.send(orm, "PID|1||100^^^NORTH||SUED^SAM||19600101", "ORC|NW|2", "OBR|1")
	w.caller = ae("CTN")
	w.want("2|SUED^SAM\nA1|OST^OLGA", accession, name)
}

func TestOrderOfAnotherPersonUnderARetiredID(t *testing.T) {
	for _, known := range []string{"by a study", "by ADT"} {
		t.Run(known, func(t *testing.T) {
			w := twoHospitals(t)
			if w.caller = ae("CTN"); known == "by ADT" {
				w.send("ADT^A04", nina)
			} else {
				w.store("1.1")
			}
			w.send("ADT^A47", "PID|1||200^^^NORTH||NORD^NINA||19400101", "MRG|100^^^NORTH")
			mistyped := w.message(orm, "PID|1||100^^^NORTH||SUED^SAM||19600101", "ORC|NW|2", "OBR|1")
			if other, own := w.apply(mistyped), w.send(orm, nina, "ORC|NW|3", "OBR|1"); !other.Doubt || own.Doubt {
				t.Fatalf("got %+v and %+v, want a question about the first", other, own)
			}
			w.want("2|SUED^SAM\n3|NORD^NINA\nA1|NORD^NINA", accession, name)

			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			open, err := w.archive.Identities().Doubts(ctx, system)
			w.must(err)
			_, err = w.archive.Identities().Settle(ctx, system, open[0].ID, identity.AnswerApply, "checked")
			w.must(err)
			w.apply(mistyped)
			w.must(w.svc.sweep(ctx, w.clock.Add(-sweepBack)))
			w.want("NORD^NINA\nNORD^NINA\nNORD^NINA", name)
		})
	}
}
