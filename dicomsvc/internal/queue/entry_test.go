package queue

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"testing"
	"time"

	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

func TestVersion1RecordsStayReadable(t *testing.T) {
	golden, err := os.ReadFile("testdata/record-v1.json")
	if err != nil {
		t.Fatal(err)
	}
	r, err := decode(catalog.WorkRecord{Body: golden})
	if again, _ := json.Marshal(r); err != nil || !bytes.Equal(again, bytes.TrimSpace(golden)) {
		t.Errorf("got %s (%v), want %s", again, err, golden)
	}
	if id, index := r.key(), r.index(); id != r.ID || index != "q 29a1d59c7c16c889d472 1767323050000000000" {
		t.Errorf("the ID is %s, and the index %q", id, index)
	}
	if _, err := decode(catalog.WorkRecord{Body: []byte(`{"version":4}`)}); err == nil {
		t.Error("a newer version was read")
	}
}

func TestAnUnreachableDestinationFailsAStudyOnlyAfterDaysAndManyTries(t *testing.T) {
	now := time.Date(2026, 1, 9, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		tries  int
		waited time.Duration
		want   string
	}{{0, 2 * longWeekend, Waiting}, {1000, longWeekend - time.Hour, Waiting}, {unreachableTries - 1, longWeekend, Failed}} {
		r := Entry{State: Sending, Tries: c.tries + 1, Queued: now.Add(-c.waited)}
		if r.settle(errors.New("connection refused"), now); r.State != c.want {
			t.Errorf("%+v: got %s", c, r.State)
		}
	}
}

func TestVersion2RecordsStayReadable(t *testing.T) {
	golden, err := os.ReadFile("testdata/record-v2.json")
	if err != nil {
		t.Fatal(err)
	}
	e, err := decode(catalog.WorkRecord{Body: golden})
	again := entries.Put(e).Record()
	golden = bytes.Replace(golden, []byte(`"unchecked":1,`), nil, 1) // nothing reads this count
	if err != nil || !bytes.Equal(again.Body, bytes.TrimSpace(golden)) {
		t.Errorf("got %s (%v), want %s", again.Body, err, golden)
	}
	if want := "q " + Digest("hl7", "ris") + " 1767323045000000000 00000000000000000007 0001"; again.Index != want {
		t.Errorf("the index is %q, want %q", again.Index, want)
	}
}

func TestHowLongRefusalsAreRetried(t *testing.T) {
	start := time.Date(2026, 1, 9, 0, 0, 0, 0, time.UTC)
	for kind, want := range map[string][2]time.Duration{
		Send: {time.Minute / 2, 2 * time.Minute}, Webhook: {4 * day, 5 * day}, HL7: {3 * day, 4 * day}, Forward: {100 * day, 101 * day},
		MPPS: {time.Hour / 2, time.Hour},
	} {
		e, now := Entry{Lane: Lane{Kind: kind}, Queued: start, Due: start}, start
		if kind == MPPS { // its event lies before a long outage
			e.Queued = start.AddDate(0, -1, 0)
		}
		for e.State != Failed && now.Sub(start) < 100*day {
			now = e.Due
			e.settle(Fail(Refused, errors.New("no")), now)
		}
		if took := now.Sub(start); took < want[0] || took > want[1] || e.Refusals > 400 {
			t.Errorf("kind %q: %d attempts in %v, want %v", kind, e.Refusals, took, want)
		}
	}
}

type later string

func (later) Error() string        { return "later" }
func (l later) RetryAfter() string { return string(l) }

func FuzzRetryAfter(f *testing.F) {
	now := time.Date(2026, 1, 9, 0, 0, 0, 0, time.UTC)
	known := map[string]time.Duration{
		"120": 2 * time.Minute, " 5 ": 5 * time.Second, "-1": 0, "soon": 0, "99999999999999999999": day,
		"Fri, 09 Jan 2026 00:10:00 GMT": 10 * time.Minute, "Thu, 08 Jan 2026 00:10:00 GMT": 0,
	}
	for header := range known {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) {
		got := retryAfter(Fail(Refused, later(header)), now)
		if want, ok := known[header]; ok && got != want || got < 0 || got > retryAfterMax {
			t.Errorf("%q gives %v", header, got)
		}
	})
}

func TestAChangeAheadOfTheClockWakesNoEntry(t *testing.T) {
	tried, v := time.Unix(1e9, 0), verdict.Verdict{Missing: 1}
	var e Entry
	e.settle(Rest(v), tried)
	for after, want := range map[time.Duration]bool{-time.Second: true, time.Second: false, day: true} {
		if got := e.IsAsJudged(v, tried.Add(after), tried.Add(time.Minute)); got != want {
			t.Errorf("a change %v after the attempt: got %t", after, got)
		}
	}
}

func TestAnEntryRemembersACorrectionUntilItEnds(t *testing.T) {
	golden, err := os.ReadFile("testdata/record-edition8.json")
	if err != nil {
		t.Fatal(err)
	}
	e, err := decode(catalog.WorkRecord{Body: golden})
	if again := entries.Put(e).Record(); err != nil || !bytes.Equal(again.Body, bytes.TrimSpace(golden)) {
		t.Errorf("got %s (%v), want %s", again.Body, err, golden)
	}
	if e.nextRound(Entry{}, e.Queued); !e.Corrected || e.OnlyCorrected {
		t.Errorf("after a late image: %+v", e)
	}
	e.end(Sent, e.Queued)
	if e.nextRound(Entry{}, e.Queued); e.Corrected {
		t.Errorf("after its end: %+v", e)
	}
}
