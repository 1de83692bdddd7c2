package queue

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
	r, err := decode(catalog.WorkRecord{Body: golden})
	if again, _ := json.Marshal(r); err != nil || !bytes.Equal(again, bytes.TrimSpace(golden)) {
		t.Errorf("got %s (%v), want %s", again, err, golden)
	}
	if id, index := r.key(), r.index(); id != r.ID || index != "q 29a1d59c7c16c889d472 1767323050000000000" {
		t.Errorf("the ID is %s, and the index %q", id, index)
	}
	if _, err := decode(catalog.WorkRecord{Body: []byte(`{"version":3}`)}); err == nil {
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
