package orders

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

var update = flag.Bool("update", false, "rewrite the golden file")

const (
	accession = dicom.AccessionNumber
	studyUID  = dicom.StudyInstanceUID
	stepID    = dicom.ScheduledProcedureStepID
	date      = dicom.ScheduledProcedureStepStartDate
	clock     = dicom.ScheduledProcedureStepStartTime
	station   = dicom.ScheduledStationAETitle
	progress  = dicom.ScheduledProcedureStepStatus
)

// anyStatus also finds the steps that have ended.
var anyStatus = []catalog.Key{stepKeyOf(progress, "*")}

func TestHL7Behaviour21ORMFields(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	effect := w.send(orm, pid, seg("PV1", 3, "W4^12", 8, "7^Öz^Can^^^Dr", 19, "V9"), "AL1|1||I^Iodine", "AL1|2||Latex",
		seg("ORC", 1, "NW", 2, "PL1", 3, "FI1", 7, "^^^202603021030^^S"),
		seg("OBR", 4, "X^Other", 16, "8^Roe^Jo", 18, "A1", 19, "RP1", 20, "S1", 24, "CT", 44, "CTH^Schädel^LOCAL"), "ZDS|1.2.3^^Application^DICOM")
	w.want("Müller^Anna|P1|HOSP|19700203|F|A1|RP1|S1|CT|CTH/LOCAL/Schädel|Schädel|1.2.3|20260302|103000",
		dicom.PatientName, dicom.PatientID, dicom.IssuerOfPatientID, dicom.PatientBirthDate, dicom.PatientSex, accession, dicom.RequestedProcedureID,
		stepID, dicom.Modality, dicom.RequestedProcedureCodeSequence, dicom.ScheduledProcedureStepDescription, studyUID, date, clock)
	w.want(`Öz^Can^^Dr|Roe^Jo|V9|W4 12|Iodine\Latex|STAT|PL1|FI1`, dicom.ReferringPhysicianName, dicom.RequestingPhysician, dicom.AdmissionID,
		dicom.CurrentPatientLocation, dicom.Allergies, dicom.RequestedProcedurePriority, dicom.PlacerOrderNumberImagingServiceRequest,
		dicom.FillerOrderNumberImagingServiceRequest)
	if effect.Summary != "Worklist: 1 step scheduled." || !slices.Equal(effect.Studies, []string{"1.2.3"}) || effect.Patients[0].ID != "P1" {
		t.Errorf("effect: %+v", effect)
	}

	w.send("OMG^O19", pid, "ORC|NW|PL2|FI2", seg("TQ1", 7, "20260303"), seg("OBR", 4, "1^Chest X-ray PA", 24, "RAD", 27, "^^^20270101"))
	w.sender.Fields, w.sender.Zone = map[string]string{"accession": "ORC-2", "station_ae": "ZST-1"}, "Europe/Berlin"
	w.send(orm, pid, "ZST|MR1", "ORC|NW|PL3|FI3", seg("OBR", 4, "1^Knee", 18, "other", 24, "NMR", 27, "^^^202603042330+0000"))
	w.want("A1|CT|20260302|103000|UNASSIGNED\nFI2|DX|20260303|000000|UNASSIGNED\nPL3|MR|20260305|003000|MR1",
		accession, dicom.Modality, date, clock, station)
	w.wantFor([]catalog.Key{stepKeyOf(station, "CT9")}, "A1|CT9\nFI2|CT9", accession, station)
}

func TestAnOrderDescribesAnAnimal(t *testing.T) {
	t.Parallel()
	w, order := newWard(t), func(n string) string { return seg("OBR", 4, "1^Hip", 18, n, 24, "DX") }
	dog := seg("PID", 3, "D1", 5, "Rex", 35, "448771007^Dog^SCT", 36, "^Beagle")
	w.send(orm, dog, "NK1|1|Poe^Pat|EMC", "NK1|2|Roe^Jo|OWN^Owner^HL70063", "ORC|NW|1", order("A1"))
	w.send(orm, dog, "NK1|1|Roe^Jo", "ORC|NW|2", order("A2"))
	w.send(orm, pid, "NK1|1|Müller^Max", "ORC|NW|3", order("A3"))
	w.want("A1|Dog|Beagle|Roe^Jo|OWNER\nA2|Dog|Beagle|Roe^Jo|OWNER\nA3||||", accession,
		dicom.PatientSpeciesDescription, dicom.PatientBreedDescription, dicom.ResponsiblePerson, dicom.ResponsiblePersonRole)
}

func TestHL7Behaviour21RefusesWhatDICOMCannotHold(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	const long = "12345678901234567"
	for _, c := range []struct {
		code     int
		where    string
		segments []string
	}{
		{102, "OBR-18", []string{pid, "ORC|NW|1", seg("OBR", 18, long)}},
		{102, "ORC-2.1", []string{pid, "ORC|NW|" + long, "OBR|1"}},
		{102, "OBR-20", []string{pid, "ORC|NW|1", seg("OBR", 20, `a\E\b`)}},
		{102, "ZDS-1.1", []string{pid, "ORC|NW|1", "OBR|1", "ZDS|1.x"}},
		{102, "TQ1-7", []string{pid, "ORC|NW|1", seg("TQ1", 7, "tomorrow"), "OBR|1"}},
		{102, "TQ1-7", []string{pid, "ORC|NW|1", seg("TQ1", 7, "2026"), "OBR|1"}},
		{102, "IPC-9", []string{pid, "ORC|NW|1", seg("IPC", 9, long)}},
		{103, "ORC-1", []string{pid, "ORC|NW|1", "OBR|1", "ORC|QQ|2", "OBR|1"}},
		{101, "ORC-2", []string{pid, "ORC|NW", "OBR|1"}},
		{100, "OBR", []string{pid, "ORC|NW|1"}},
		{100, "ORC", []string{pid, "OBR|1"}},
		{100, "PID", []string{"ORC|NW|1", "OBR|1"}},
		{104, "ORC", append([]string{pid, "ORC|NW|1"}, slices.Repeat([]string{"IPC|A"}, stepsMax+1)...)},
	} {
		r := w.message(orm, c.segments...)
		wantFault(t, w.svc.Check(r), c.code, c.where)
		_, err := w.svc.Apply(t.Context(), r)
		wantFault(t, err, c.code, c.where)
	}
	w.send(orm, pid, "ORC|NW|1", "RXO|aspirin")
	w.want("", accession)

	// A long order number is no obstacle where it does not stand in for the accession number.
	w.send(orm, pid, "ORC|NW|"+long, seg("OBR", 18, "A1"))
	w.want("A1", accession)
	w.send(orm, pid, "ORC|CA|"+long)
	w.want("", accession)
}

func TestHL7Behaviour22EveryIPCIsAStep(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	w.send(omi, pid,
		"ORC|NW|PL1", seg("TQ1", 7, "202603021030"), "OBR|1", "IPC|A1^HOSP|RP1|1.2.3|S1|CT||||CT1~CT2", "IPC|A1|RP1|1.2.3|S2|PT||||PET1",
		"ORC|NW|PL2", seg("TQ1", 7, "202603031030"), "OBR|2", "IPC|A2|RP2||S1|MR", "IPC|A2|RP2||S2|MR")
	derived := dicom.DeriveUID("hl7 order", "HOSP", "A2")
	w.want("A1|1.2.3|S1|CT|20260302\nA1|1.2.3|S2|PT|20260302\nA2|"+derived+"|S1|MR|20260303\nA2|"+derived+"|S2|MR|20260303",
		accession, studyUID, stepID, dicom.Modality, date)
	w.wantFor([]catalog.Key{key(accession, "A1"), stepKeyOf(station, "CT2")}, `S1|CT1\CT2`, stepID, station)

	w.send(omi, pid, "ORC|CA|PL1", "OBR|1", "IPC|A1|RP1|1.2.3|S2")
	w.send(omi, pid, "ORC|XO|PL2", seg("TQ1", 7, "20260309"), "OBR|1", "IPC|A2|RP2||S2")
	w.want("A1|S1|20260302\nA2|S1|20260303\nA2|S2|20260309", accession, stepID, date)
	w.send(omi, pid, "ORC|CA|PL2")
	w.want("A1|S1", accession, stepID)
}

func TestHL7Behaviour23ControlAndStatus(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	for i, c := range []struct{ messages, want string }{
		{"NW/", "SCHEDULED"}, {"NW/IP", "SCHEDULED"}, {"XO/", "SCHEDULED"}, {"SC/SC", "SCHEDULED"}, {"NW/ SC/IP", "STARTED"},
		{"NW/ SC/CM", "COMPLETED"}, {"NW/ XO/CM", "COMPLETED"}, {"NW/ DC/", "DISCONTINUED"}, {"NW/ SC/DC", "DISCONTINUED"},
		{"NW/ CA/", ""}, {"NW/ SC/CA", ""}, {"NW/ OC/", ""}, {"NW/ HD/", ""}, {"NW/ HD/ RL/", "SCHEDULED"}, {"NW/ RE/CM", "SCHEDULED"},
		{"NW/ CA/ NW/SC", ""}, {"NW/ CA/ XO/SC", ""}, {"NW/ CA/ SC/IP", ""}, {"CA/ NW/", ""}, {"NW/ SC/CM NW/SC", "COMPLETED"},
		{"SC/CM NW/", "COMPLETED"},
	} {
		number := fmt.Sprint("A", i)
		for m := range strings.FieldsSeq(c.messages) {
			control, status, _ := strings.Cut(m, "/")
			w.send(orm, pid, seg("ORC", 1, control, 2, "PL"+number, 5, status, 7, "^^^202603021030"), seg("OBR", 18, number))
		}
		if got := w.list(append(anyStatus[:1:1], key(accession, number)), progress); got != c.want {
			t.Errorf("%s: got %q, want %q", c.messages, got, c.want)
		}
	}
}

func TestCancelledOrderReturnsOnlyWithANewStart(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	order := func(control, start string) inbox.Received {
		return w.message(orm, pid, seg("ORC", 1, control, 2, "PL1", 7, "^^^"+start), "OBR|1")
	}
	first := order("NW", "20260302")
	w.apply(first)
	w.apply(order("XO", "20260303"))
	first.At = w.clock.Add(time.Second)
	w.apply(first)
	w.want("20260303", date)
	w.send(orm, pid, "ORC|CA|PL1")
	if effect := w.apply(order("NW", "20260302")); effect.Summary != "Worklist: 1 step left alone, already cancelled." {
		t.Errorf("effect: %+v", effect)
	}
	w.want("", date)
	w.apply(order("NW", "20260304"))
	w.want("20260304", date)
}

func TestHL7Behaviour24DerivedStudyUID(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	w.send(orm, pid, "ORC|NW|PL1|FI1", seg("OBR", 4, "1^CT Head", 18, "A1"))
	before := w.list(nil, studyUID, stepID)
	w.want(dicom.DeriveUID("hl7 order", "HOSP", "A1")+"|CT|20260301|080100", studyUID, dicom.Modality, date, clock)
	w.send(orm, pid, "ORC|XO||FI1", seg("OBR", 4, "2^MR Head"))
	w.want(before+"|A1|MR", studyUID, stepID, accession, dicom.Modality)

	w.sender.Issuer = "OTHER"
	w.send(orm, "PID|1||P1||Roe^Jo", "ORC|NW|PL1|FI1", seg("OBR", 18, "A1"))
	w.wantFor([]catalog.Key{key(dicom.PatientName, "Roe*")}, dicom.DeriveUID("hl7 order", "OTHER", "A1"), studyUID)
	w.send(orm, "PID|1||P1||Roe^Jo", "ORC|CA", seg("OBR", 18, "A1"))
	w.want(before, studyUID, stepID)

	w.sender.Issuer = "HOSP"
	w.send(orm, pid, "ORC|XO|PL1", seg("OBR", 18, "A1", 20, "S1"), "ZDS|1.2.3")
	w.want("1.2.3|S1", studyUID, stepID)
}

func TestHL7Behaviour13EmptyKeepsAndNullDeletesInOrders(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	tags := []dicom.Tag{dicom.PatientBirthDate, dicom.RequestingPhysician, dicom.MedicalAlerts, station, date}
	w.send(omi, pid, "ORC|NW|PL1", seg("TQ1", 7, "20260302"), seg("OBR", 13, "Pacemaker", 16, "8^Roe"), seg("IPC", 1, "A1", 9, "CT1"))
	w.send(omi, "PID|1||P1", "ORC|XO|PL1", "OBR|1", "IPC|A1")
	w.want("19700203|Roe|Pacemaker|CT1|20260302", tags...)
	w.send(omi, seg("PID", 3, "P1", 7, `""`), "ORC|XO|PL1", seg("TQ1", 7, `""`), seg("OBR", 13, `""`, 16, `""`), seg("IPC", 1, "A1", 9, `""`))
	w.want("|||UNASSIGNED|20260301", tags...)
}

func TestOrderNumbersOfAnotherPatient(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	const other = "PID|1||P2||Roe^Jo"
	first := w.send(orm, pid, "ORC|NW|PL1", seg("OBR", 18, "A1"))
	taken := w.message(orm, other, "ORC|NW|PL9", seg("OBR", 18, "A9"), "ORC|NW|PL2", seg("OBR", 18, "A1"))
	for _, r := range []inbox.Received{taken, w.message(orm, other, "ORC|CA|PL1")} {
		_, err := w.svc.Apply(t.Context(), r)
		wantFault(t, err, hl7.CodeDuplicateKey, "PID-3")
	}
	w.want("P1|A1", dicom.PatientID, accession)
	w.send(orm, pid, "ORC|CA|PL1")
	if second := w.apply(taken); slices.Contains(second.Studies, first.Studies[0]) {
		t.Errorf("two patients got the study %s", first.Studies[0])
	}
	w.want("P2|A1\nP2|A9", dicom.PatientID, accession)
}

func TestEntriesFollowUpdatesAndMerges(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	w.send(orm, pid, "ORC|NW|PL1", "OBR|1")
	w.send(orm, pid, "ORC|NW|PL2", "OBR|1")
	w.send("ADT^A08", "PID|1||P1||Weiß^Anna||19700203")
	w.wantFor([]catalog.Key{key(dicom.PatientName, "Wei*")}, "Weiß^Anna|19700203\nWeiß^Anna|19700203", dicom.PatientName, dicom.PatientBirthDate)
	w.send("ADT^A40", "PID|1||P2||Roe^Anna||19700203", "MRG|P1")
	w.wantFor([]catalog.Key{key(dicom.PatientID, "P1")}, "", accession)
	w.send(orm, "PID|1||P2", "ORC|CA|PL1")
	w.send(orm, pid, "ORC|NW|PL3", "OBR|1")
	w.wantFor([]catalog.Key{key(dicom.PatientID, "P2")}, "PL2|Roe^Anna\nPL3|Roe^Anna", accession, dicom.PatientName)

	w.send("ADT^A04", "PID|1||P3||Poe^Lee")
	if effect := w.send(orm, "PID|1||P2~P3||Roe^Anna", "ORC|NW|PL4", "OBR|1"); !effect.Doubt {
		t.Errorf("an order for two patients raised no doubt: %+v", effect)
	}
	w.want("PL2\nPL3", accession)
}

func TestEntriesFollowCorrectionsOfPeople(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	w.send(orm, pid, "ORC|NW|PL1", "OBR|1")
	merge := w.send("ADT^A40", "PID|1||P2||Roe^Anna", "MRG|P1")
	w.send(orm, pid, "ORC|NW|PL2", "OBR|1")
	w.send("ADT^A08", "PID|1||P2||Rowe^Anna")
	w.want("P2|Rowe^Anna\nP2|Rowe^Anna", dicom.PatientID, dicom.PatientName)

	list, err := w.archive.Curation().Corrections(t.Context(), system)
	w.must(err)
	for _, c := range slices.Backward(list) {
		if c.Number >= merge.Corrections[0] && !c.Undone() {
			_, err := w.archive.Curation().UndoCorrection(t.Context(), system, c.Number, "two people")
			w.must(err)
		}
	}
	w.must(w.svc.sweep(t.Context(), w.clock.Add(-sweepBack)))
	w.want("P1|Müller^Anna\nP1|Müller^Anna", dicom.PatientID, dicom.PatientName)

	w.quorum.allow(0) // a sweep that finds nothing to change proposes nothing
	w.must(w.svc.sweep(t.Context(), w.clock.Add(-sweepBack)))
}

func TestUpdateBringsBackNoRemovedEntry(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	w.send(omi, pid, "ORC|NW|PL1", "OBR|1", "IPC|A1||1.2.3|S1", "IPC|A1||1.2.3|S2")
	w.must(w.archive.Workflow().RemoveWorklistItem(t.Context(), system, formerItem{"1.2.3", "S1"}.item()))
	w.send("ADT^A08", `PID|1||P1||Mueller^Anna||""`)
	w.want("S2|Mueller^Anna|", stepID, dicom.PatientName, dicom.PatientBirthDate)
}

// An overlay that decoded the stored entries would allocate for each of them.
func TestQueryDoesNoWorkPerEntryWhenNothingWaits(t *testing.T) {
	w := newWard(t)
	allocations := func(from, to int) float64 {
		for i := from; i < to; i++ {
			w.send(orm, pid, fmt.Sprint("ORC|NW|PL", i), "OBR|1")
		}
		keys := []catalog.Key{key(dicom.PatientID, "nobody")}
		query := testing.AllocsPerRun(20, func() { w.wantFor(keys, "", accession) })
		filter, err := catalog.NewFilter(keys)
		w.must(err)
		return query - testing.AllocsPerRun(20, func() {
			for record, err := range w.svc.cfg.Catalog.WorkBetween(t.Context(), catalog.WorkScheduled, "", "") {
				if err != nil || filter.Match(record.Body) {
					t.Errorf("the scan found an entry or failed: %v", err)
				}
			}
		})
	}
	few, many := allocations(0, 1), allocations(1, 101)
	t.Logf("allocations beyond a bare scan: %.0f with 1 entry, %.0f with 101", few, many)
	if many-few >= 100 {
		t.Error("a query allocates more than a bare scan for each entry")
	}
}

func TestApplyResumesAfterEachProposal(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	for proposals := range 3 {
		number := fmt.Sprint("A", proposals)
		w.send(orm, pid, "ORC|NW|"+number, "OBR|1")
		change := w.message(orm, pid, "ORC|XO|"+number, seg("OBR", 20, number))
		w.quorum.allow(proposals)
		if _, err := w.svc.Apply(t.Context(), change); err == nil {
			t.Fatalf("the change succeeded with %d proposals", proposals)
		}
		w.quorum.allow(-1)
		w.apply(change)
	}
	w.want("A0\nA1\nA2", stepID)
}

// The worklist must be the same whether messages wait, are applied in order, or arrive late.
func TestWorklistDoesNotDependOnWhenMessagesAreApplied(t *testing.T) {
	t.Parallel()
	const seed = 25
	rng := rand.New(rand.NewPCG(seed, 0))
	ordered, late := newWard(t), newWard(t)
	var messages []inbox.Received
	for i := range 120 {
		control, n := "NW", i
		if i >= 30 {
			control, n = []string{"XO", "XO", "XO", "XO", "CA", "DC"}[rng.IntN(6)], rng.IntN(30)
		}
		messages = append(messages, ordered.message(orm, pid,
			seg("ORC", 1, control, 2, fmt.Sprint("PL", n), 7, fmt.Sprintf("^^^202604%02d", 1+rng.IntN(28))),
			seg("OBR", 18, fmt.Sprint("A", n), 24, []string{"CT", "MR"}[rng.IntN(2)])))
	}
	tags := []dicom.Tag{accession, studyUID, stepID, date, dicom.Modality}
	ordered.waiting = messages
	want := ordered.list(nil, tags...)
	if n := strings.Count(want, "\n"); n < 5 || n > 25 {
		t.Fatalf("seed %d leaves %d entries, which tests little", seed, n)
	}
	for i, r := range messages {
		ordered.apply(r)
		if ordered.waiting = messages[i+1:]; i%20 == 19 {
			ordered.want(want, tags...)
		}
	}
	for _, i := range rng.Perm(len(messages)) {
		late.apply(messages[i])
	}
	late.want(want, tags...)
}

func TestAppointmentsAndForgetting(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	w.sender.Fields = map[string]string{"site": "PV1-3.4"}
	for i, start := range []string{"20260302", "20260601", "20200101", "20260302"} {
		w.send(orm, pid, "PV1|1|O|^^^B", seg("ORC", 1, "NW", 2, fmt.Sprint(i), 7, "^^^"+start), "OBR|1", fmt.Sprint("ZDS|1.", i))
	}
	w.send(orm, pid, "ORC|CA|3")
	w.send(orm, pid, "PV1|1|O|^^^nowhere", "ORC|NW|4", "OBR|1", "ZDS|1.4")
	for site, want := range map[place.SiteID]string{"a": "1.4", "b": "1.2 1.0"} {
		list, err := w.svc.Appointments(t.Context(), site, w.clock.Add(-time.Hour), w.clock.Add(48*time.Hour))
		w.must(err)
		var got []string
		for _, a := range list {
			got = append(got, a.Study)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("site %s: got %v, want %s", site, got, want)
		}
	}
	w.must(w.svc.cfg.Ring.Records().Expire(t.Context(), time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC).Add(kept)))
	if left := w.records(); bytes.Count(left, []byte("\n")) != 4 || !bytes.Contains(left, []byte(`"study":"1.1"`)) {
		t.Errorf("want the step of June, its two numbers and its patient, got:\n%s", left)
	}
}

// records returns the key, index and body of each record of an order.
func (w *ward) records() (text []byte) {
	for record, err := range w.svc.cfg.Catalog.WorkBetween(w.Context(), catalog.WorkOrder, "", "") {
		w.must(err)
		text = fmt.Appendf(text, "%s %s %s\n", record.Key, record.Index, record.Body)
	}
	return text
}

func TestRecordsGolden(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	w.edition = catalog.EditionHL7
	w.send(orm, pid, "ORC|NW|PL1|FI1|||||", seg("OBR", 4, "1^CT Head", 18, "A1", 19, "RP1", 36, "202603021030"))
	w.send(orm, pid, "ORC|XO|PL1||||||", seg("OBR", 20, "S1"))
	w.wantRecords("testdata/records-v1.golden")
	w.edition = catalog.EditionIdentity
	w.send(omi, pid, seg("PV1", 15, "B6"), "ORC|NW|PL2^HIS|FI2^RIS", "OBR|1", "IPC|A2^RAD||||RX")
	w.wantRecords("testdata/records-v2.golden")
	if _, err := decodeStep(catalog.WorkRecord{Body: []byte(`{"version":3}`)}); err == nil {
		t.Error("a record of a newer version was read")
	}
}

func TestEdition5StoresNothingNew(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	w.edition = catalog.EditionHL7
	effect := w.send(orm, pid, seg("PV1", 15, "B6"), "ORC|NW|1", seg("OBR", 20, "S1", 24, "RX"), "ORC|NW|2", "OBR|1")
	stored := w.records()
	for entry, err := range w.svc.cfg.Catalog.WorkBetween(t.Context(), catalog.WorkScheduled, "", "") {
		w.must(err)
		stored = append(stored, entry.Body...)
	}
	for _, text := range []string{keyPregnancy, keyModalityClass, "OSTEON WORKLIST"} {
		if bytes.Contains(stored, []byte(text)) {
			t.Errorf("%q was stored", text)
		}
	}
	if !strings.Contains(effect.Summary, "left out") {
		t.Errorf("the log does not mention the pregnancy status: %s", effect.Summary)
	}
}

func (w *ward) wantRecords(path string) {
	w.Helper()
	if *update {
		w.must(os.WriteFile(path, w.records(), 0o644))
	}
	want, err := os.ReadFile(path)
	w.must(err)
	if got := w.records(); !bytes.Equal(got, want) {
		w.Errorf("got:\n%swant:\n%s", got, want)
	}
}

// Whatever Check accepts must become entries that the worklist takes.
func FuzzOrder(f *testing.F) {
	f.Add(pid + "\rORC|NW|PL1|FI1||SC||^^^202603021030+0100\rOBR|1|||1^CT Head\rZDS|1.2.3")
	f.Add(pid + "\rPV1|1|O|W^1\rORC|XO|PL1\rTQ1|||||||20260302\rOBR|1\rIPC|A|R|1.2|S|CT|p^q|n|l|CT1~CT2\rIPC|A|R\rORC|CA|PL2")
	f.Add(pid + "\rORC|NW|PL3\rOBR|1\rOBX|1|NM|^Body Weight||65,5|kg\rOBX|2|SN|8302-2||^70|in\rOBX|3|CE|82810-3||Y")
	w := newWard(f)
	f.Fuzz(func(t *testing.T, body string) {
		m, err := hl7.Parse([]byte("MSH|^~\\&|RIS||||20260301||ORM^O01|1|P|2.5\r"+body), hl7.Defaults{})
		r := inbox.Received{At: w.clock, Sender: w.sender, Who: system, Message: m}
		if err != nil || w.svc.Check(r) != nil {
			return
		}
		b := newBook(w.svc.cfg.Catalog.Reader)
		if _, _, err := w.svc.enter(t.Context(), b, r); err != nil {
			t.Fatal(err)
		}
		if _, err := b.puts(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := w.svc.publish(t.Context(), system, b); err != nil {
			t.Fatal(err)
		}
	})
}

func TestOrderWithoutEffectIsIgnored(t *testing.T) {
	t.Parallel()
	w := newWard(t)
	for _, c := range []struct {
		segments string
		ignored  bool
	}{
		{"ORC|NW|1\rRXO|aspirin", true}, {"ORC|CA|9", true}, {"ORC|NW|1\rOBR|1", false}, {"ORC|RE|1", true},
		{"ORC|SC|1|||ZZ", true}, {"ORC|XO|1\rOBR|1|||2^CT", false}, {"ORC|CA|8\rORC|CA|1", false}, {"ORC|XO|1\rOBR|1", true},
	} {
		if got := w.send(orm, pid, c.segments); got.Ignored != c.ignored {
			t.Errorf("%q: got %+v, want Ignored %v", c.segments, got, c.ignored)
		}
	}
}
