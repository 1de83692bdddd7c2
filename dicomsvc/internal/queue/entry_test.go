package dispatch

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"testing"
	"time"

	"osteon/raft/catalog"
)

func TestVersion1RecordsStayReadable(t *testing.T) {
	golden, err := os.ReadFile("testdata/record-v1.json")
	if err != nil {
		t.Fatal(err)
	}
	r, err := decodeRecord(catalog.WorkRecord{Body: golden})
	if again, _ := json.Marshal(r); err != nil || !bytes.Equal(again, bytes.TrimSpace(golden)) {
		t.Errorf("got %s (%v), want %s", again, err, golden)
	}
	if id, index := newRecord(r.Item, catalog.Principal{}, 0).ID, r.index(); id != r.ID || index != "q 29a1d59c7c16c889d472 1767323050000000000" {
		t.Errorf("the ID is %s, and the index %q", id, index)
	}
	if _, err := decodeRecord(catalog.WorkRecord{Body: []byte(`{"version":2}`)}); err == nil {
		t.Error("a newer version was read")
	}
}

func TestAnUnreachableDestinationFailsAStudyOnlyAfterDaysAndManyTries(t *testing.T) {
	now := time.Date(2026, 1, 9, 0, 0, 0, 0, time.UTC)
	attempt := transfer{Queue: &Queue{cfg: Config{Now: func() time.Time { return now }}}}
	for _, c := range []struct {
		tries  int
		waited time.Duration
		want   State
	}{{0, 2 * unreachableFor, Waiting}, {1000, unreachableFor - time.Hour, Waiting}, {unreachableTries - 1, unreachableFor, Failed}} {
		r := record{Entry: Entry{State: Sending, Tries: c.tries, Queued: now.Add(-c.waited)}}
		if attempt.conclude(&r, errors.New("connection refused")); r.State != c.want {
			t.Errorf("%+v: got %s", c, r.State)
		}
	}
}
