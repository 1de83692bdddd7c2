package workflow_test

import (
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/workflow"
)

func TestTidyWritten(t *testing.T) {
	for _, tt := range []struct{ tag, value, want, fault string }{
		{"00080060", `" ct"`, "CT", ""},
		{"00101030", `72.5`, "72.5", ""},
		{"00101030", `"72,5"`, "", "PatientWeight is not a decimal string"},
		{"00101030", `"72 kg"`, "", "PatientWeight is not a decimal string"},
		{"00200013", `12.0`, "12", ""},
		{"00200013", `"1.5"`, "", "not a whole number"},
		{"00081030", `"Knee, left"`, "Knee, left", ""},
	} {
		set, err := workflow.ParseWrittenJSON([]byte(`[{"00400100":{"Value":[{"` + tt.tag + `":{"Value":[` + tt.value + `]}}]}}]`))
		if err != nil {
			t.Fatal(err)
		}
		err = workflow.TidyWritten(set)
		tag, _ := dicom.ParseTag(tt.tag)
		got := set.Get(dicom.ScheduledProcedureStepSequence).Items[0].String(tag)
		if tt.fault == "" && (err != nil || got != tt.want) || tt.fault != "" && (err == nil || !strings.Contains(err.Error(), tt.fault)) {
			t.Errorf("%+v: got %q, %v", tt, got, err)
		}
	}
	if _, err := workflow.ParseWrittenJSON([]byte("[{},{}]")); err == nil || !strings.Contains(err.Error(), "2 data sets") {
		t.Errorf("two data sets: %v", err)
	}
}
