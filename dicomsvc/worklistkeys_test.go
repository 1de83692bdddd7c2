package dicomsvc_test

import (
	"fmt"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

func TestWorklistKeysAsModalitiesSendThem(t *testing.T) {
	t.Parallel()
	a := newSolo(t).archive
	for i, start := range []string{"20990309 0900", "20990309 1045", "20990310 030000", "20990311 104500.5", "20990311 1100"} {
		entry := scheduled("1.2", fmt.Sprint(i+1), "CT", start[:8])
		step := entry.Get(dicom.ScheduledProcedureStepSequence).Items[0]
		step.SetStrings(dicom.ScheduledProcedureStepStartTime, start[9:])
		if i == 0 {
			step.SetStrings(dicom.ScheduledProcedureStepStatus, "ARRIVED")
			step.SetStrings(dicom.ScheduledStationName, "ROOM1")
			entry.SetStrings(dicom.PatientWeight, "70")
			entry.SetStrings(dicom.AccessionNumber, "A1")
		}
		if _, _, err := a.PutWorklistItem(t.Context(), anyone, entry); err != nil {
			t.Fatal(err)
		}
	}
	type keys = []catalog.Key
	key := func(tag dicom.Tag, values ...string) catalog.Key {
		return catalog.Key{Tag: tag, VR: dicom.VROf(tag), Values: values}
	}
	within := func(tag dicom.Tag, item ...catalog.Key) catalog.Key {
		return catalog.Key{Tag: tag, VR: dicom.SQ, Item: item}
	}
	step := func(item ...catalog.Key) keys { return keys{within(dicom.ScheduledProcedureStepSequence, item...)} }
	starts := func(dates, times string) keys {
		return step(key(dicom.ScheduledProcedureStepStartDate, dates), key(dicom.ScheduledProcedureStepStartTime, times))
	}
	private := keys{key(0x00090010, "VENDOR"), key(0x00091001), key(0x00091002, "x")}
	for _, tc := range []struct {
		want string
		keys keys
	}{
		{"234", starts("20990309-20990311", "104500-104500")},
		{"23", starts("20990309-20990310", "1000-0600")},
		{"2345", starts("20990309-", "1000-")},
		{"1234", starts("-20990311", "-1045")},
		{"2345", starts("20990309-20990311", "1000-")},
		{"24", starts("20990309-20990311", "1045")},
		{"2", starts("20990309", "104500-1100")},
		{"12345", private},
		{"12345", step(private...)},
		{"2345", step(key(dicom.ScheduledProcedureStepStatus, "SCHEDULED"))},
		{"12345", keys{key(dicom.PregnancyStatus, "4"), key(dicom.PatientWeight, "0.0"), key(dicom.MedicalAlerts, "none"), key(dicom.PatientName, "^^^^")}},
		{"12345", step(within(dicom.ScheduledProtocolCodeSequence, key(dicom.CodeValue, "X")))},
		{"2345", step(key(dicom.ScheduledStationName, "ROOM2"))},
		{"1", keys{key(dicom.AccessionNumber, "A1")}},
		{"", keys{within(dicom.OtherPatientIDsSequence, key(dicom.PatientID, "X"))}},
		{"", step(key(dicom.Modality, "MR"))},
		{"", step(key(dicom.ScheduledStationAETitle, "MR1"))},
		{"", step(key(dicom.ScheduledPerformingPhysicianName, "Weber*"))},
	} {
		var got strings.Builder
		for entry, err := range a.Worklist(t.Context(), anyone, tc.keys, catalog.Extended{}) {
			if err != nil {
				t.Fatal(err)
			}
			got.WriteString(entry.Get(dicom.ScheduledProcedureStepSequence).Items[0].String(dicom.ScheduledProcedureStepID))
		}
		if got.String() != tc.want {
			t.Errorf("%v: steps %q, want %q", tc.keys, &got, tc.want)
		}
	}
}
