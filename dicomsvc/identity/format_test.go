package identity

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

func TestRecordsMatchTheirGoldenFiles(t *testing.T) {
	at := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
	pair := pairOf(catalog.PatientKey{Issuer: "SOUTH", ID: "S1"}, catalog.PatientKey{Issuer: "NORTH", ID: "4711"})
	doubt := Doubt{ID: "two-patients-00", Kind: TwoPatients, Patients: pair[:], Why: "Two IDs.", Message: "0a", At: at}
	for name, want := range map[string]any{
		"link-1.json":    &link{Version: 1, Patients: pair, Removed: true, At: at, By: "carol", Why: "twins"},
		"pointer-1.json": &link{Version: 1, Patients: pair, Pointer: true},
		"mark-1.json":    &doubtRecord{Version: 1, Doubt: Doubt{ID: "candidate-00", Kind: markCandidate, Patients: pair[:1]}, Mark: "candidate"},
		"study-1.json":   &doubtRecord{Version: 1, Doubt: Doubt{ID: "moved-report-00", Kind: "moved-report", Patients: pair[:1], At: at, Study: "1.2"}},
		"doubt-1.json":   &doubtRecord{Version: 1, Doubt: doubt, Answer: AnswerKeep, AnsweredBy: "carol", AnsweredAt: at, AnswerWhy: "twins"},
	} {
		golden, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if written, err := json.Marshal(want); err != nil || !bytes.Equal(written, bytes.TrimSpace(golden)) {
			t.Errorf("%s: wrote %s, %v; want %s", name, written, err, golden)
		}
		got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
		if err := decode(golden, got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: read %+v, %v; want %+v", name, got, err, want)
		}
	}
	if err := decode([]byte(`{"version":2}`), &link{}); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("a newer version: got %v, want the advice to upgrade", err)
	}
}

// decode reads a body as the table of its type does.
func decode(body []byte, into any) error {
	w := catalog.WorkRecord{Kind: catalog.WorkDoubt, Body: body}
	if _, ok := into.(*link); ok {
		w.Kind = catalog.WorkLink
	}
	v, err := record.KindOf(w).Decode(w)
	reflect.ValueOf(into).Elem().Set(reflect.ValueOf(v))
	return err
}
