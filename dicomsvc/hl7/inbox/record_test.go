package inbox

import (
	"bytes"
	"flag"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/hl7"
	"osteon/raft/catalog"
)

var update = flag.Bool("update", false, "rewrite the golden files")

const goldenPath = "testdata/message-v1.bin"

// The golden file is a journalled message, so it holds a part, a record and a ticket.
func TestStoredMessageGolden(t *testing.T) {
	raw := []byte("MSH|^~\\&|RIS|WARD|||||ADT^A08|7|P|2.5\rPID|||42\r")
	r := &record{As: Sender{Name: "ris", Issuer: "H", Zone: "UTC", Fields: map[string]string{"accession": "ORC-3"}}, Entry: Entry{
		Received: time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC), State: Waiting, Ack: "AA", Sender: "ris", Application: "RIS", Facility: "WARD",
		From: "192.0.2.1", Node: "a1", Site: "a", Type: "ADT^A08", ControlID: "7", Bytes: len(raw), Effect: "effect", Error: "error",
		Patients: []Patient{{"42", "H"}}, Studies: []string{"1.2"}, Corrections: []uint64{3}, Doubt: true, Replays: 1,
	}}
	r.setDigest(digest(raw))
	got := journalled(append(r.withText(raw), r.ticket(ticket{Code: "ADT", About: []string{"p42"}}, 0)))
	if *update {
		if err := os.WriteFile(goldenPath, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(goldenPath)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("got %q, want %q (%v)", got, want, err)
	}
	records, err := backlog.DecodeRecords(want)
	if err != nil {
		t.Fatal(err)
	}
	back, err := among(records).record(t.Context(), r.ID)
	if err != nil || !reflect.DeepEqual(back, r) {
		t.Fatalf("got %+v, %v; want %+v", back, err, r)
	}
	if text, err := among(records).raw(t.Context(), back); err != nil || !bytes.Equal(text, raw) {
		t.Errorf("got %q, %v; want %q", text, err, raw)
	}
}

func FuzzStoredMessage(f *testing.F) {
	golden, err := os.ReadFile(goldenPath)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(golden)
	f.Fuzz(func(t *testing.T, body []byte) {
		records, err := backlog.DecodeRecords(body)
		if err != nil {
			return
		}
		if again, err := backlog.DecodeRecords(backlog.EncodeRecords(records)); err != nil || !reflect.DeepEqual(again, records) {
			t.Fatalf("records changed in a round trip: %v", err)
		}
		if r, err := among(records).record(t.Context(), records[len(records)-1].Key); err == nil {
			_, _ = among(records).received(t.Context(), r) // it must not panic
		}
	})
}

func TestSenderPatients(t *testing.T) {
	own := Sender{Issuer: "H", Issuers: []string{"REGION", "1.2.3"}}
	for _, tc := range []struct {
		sender Sender
		pid3   string
		want   []string // issuer/ID; none means a fault
	}{
		{own, "9^^^OTHER~7^^^REGION~1^^^H~1", []string{"H/1", "REGION/7"}},
		{own, "5^^^&1.2.3&ISO", []string{"1.2.3/5"}},
		{own, "123^^^^SS~1^^^^MR", []string{"H/1"}},
		{own, "V7^^^H^VN~123^^^H^ss~1^^^H^MR", []string{"H/1"}},
		{own, "5^^^REGION^HC~1^^^H^MR", []string{"H/1", "REGION/5"}},
		{own, "5^^^H^HC~9^^^OTHER^MR", []string{"H/5"}},
		{own, "9^^^OTHER", nil},
		{own, `A\E\B`, nil},
		{own, `""`, nil},
		{Sender{}, "1", []string{"/1"}},
		{Sender{Issuers: []string{AnyIssuer}}, "9^^^STATE^NI~1^^^H^MR", []string{"H/1", "STATE/9"}},
	} {
		m, err := hl7.Parse([]byte("MSH|^~\\&|||||||ADT^A08|1|P|2.5\rPID|||"+tc.pid3), hl7.Defaults{})
		if err != nil {
			t.Fatal(err)
		}
		got, err := tc.sender.Patients(m.Get("PID-3"))
		same := slices.EqualFunc(got, tc.want, func(k catalog.PatientKey, want string) bool { return k.Issuer+"/"+k.ID == want })
		if !same || (err != nil) != (tc.want == nil) {
			t.Errorf("%s: got %v, %v; want %v", tc.pid3, got, err, tc.want)
		}
	}
}

func TestPacerSlowsDownAfterABurst(t *testing.T) {
	var p pacer
	start := time.Unix(1e9, 0)
	now := start
	for range 3 * RateMax {
		now = now.Add(max(0, p.next(now)))
	}
	if got := now.Sub(start); got != 2*time.Second {
		t.Errorf("three seconds' messages took %v, want 2s after the burst", got)
	}
}

func TestTypedMessageTypes(t *testing.T) {
	for text, want := range map[string]bool{
		"": true, "a31": true, "ORU, ADT": true, "adt-a31": true, "ADT A31": true, "ADT^A31^ADT_A05": true,
		"ORU,ORM": false, "ADT^A05": false, "ORU^A31": false,
	} {
		if f := (Filter{Type: text}); f.matches(&Entry{Type: "ADT^A31"}) != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
}
