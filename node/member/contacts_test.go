package member

import (
	"os"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

func TestTheEndOfAContactSurvivesARestartAndAShortReturn(t *testing.T) {
	db, err := local.Open(local.Config{FS: vfs.NewMem(), Dir: "local"})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	start := time.Date(2027, 1, 9, 6, 0, 0, 0, time.UTC)
	other, known := place.Node{ID: place.NodeID{1}, Site: "c"}, new(contacts)
	for _, step := range []struct {
		what       string
		at, want   time.Duration
		isUp       bool
		isRestored bool
	}{
		{what: "never seen", want: -contactUnknown},
		{what: "first seen", isUp: true},
		{what: "down", at: time.Minute},
		{what: "after a restart", at: 5 * time.Hour, isRestored: true},
		{what: "just back", at: 6 * time.Hour, isUp: true},
		{what: "down again", at: 6*time.Hour + time.Minute},
		{what: "back", at: 7 * time.Hour, isUp: true},
		{what: "steady", at: 8 * time.Hour, isUp: true, want: 8 * time.Hour},
		{what: "clock set back", at: 2 * time.Hour, want: 2 * time.Hour},
	} {
		if other.Live = step.isUp; step.isRestored {
			known = new(contacts)
			stored, _ := db.Get(contactPrefix + other.ID.String())
			if golden, err := os.ReadFile("testdata/contact-v1.json"); err != nil || string(stored) != string(golden) {
				t.Errorf("stored %s, want %s (%v)", stored, golden, err)
			}
		}
		if err := known.note(db, []place.Node{other}, start.Add(step.at)); err != nil {
			t.Fatal(err)
		}
		neighbour := catalog.Node{ID: place.NodeID{2}, Site: "c"}
		ended := known.endedAtSitesOf([]place.Node{other}, []catalog.Node{neighbour, {ID: place.NodeID{3}, Site: "a"}})
		if len(ended) != 2 || !ended[neighbour.ID].Earliest.Equal(start.Add(step.want)) {
			t.Errorf("%s: contact ended %v, want only site c, at %v", step.what, ended, start.Add(step.want))
		}
	}
}
