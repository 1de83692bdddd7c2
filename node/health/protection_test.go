package health

import (
	"testing"
	"time"

	"osteon/dicomsvc/repair"
)

func TestLostRedundancyWarns(t *testing.T) {
	var found findings
	examineRepair(found.note, repair.Status{Urgent: 3})
	if len(found) != 1 || identify("a1", found)[0].Key != "redundancy" {
		t.Errorf("got %+v, want one warning for the whole ring", found)
	}
}

func TestALateDrillWarns(t *testing.T) {
	const day = 24 * 60 * 60
	for lastGood, want := range map[float64]int{0: 0, 60 * day: 1, 70 * day: 0} {
		var found findings
		if examineDrill(found.note, lastGood, time.Unix(100*day, 0)); len(found) != want {
			t.Errorf("after a drill on day %v: got %+v, want %d warnings", lastGood/day, found, want)
		}
	}
}
