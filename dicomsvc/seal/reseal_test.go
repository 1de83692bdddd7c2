package seal

import "testing"

// Reseals that only save space wait while lost shards are being rebuilt.
func TestLazyResealsAwaitLostShards(t *testing.T) {
	for awaited, want := range []string{"1 2 3 ", "2 "} {
		r, taken := resealer{queue: []dueStudy{{"1", true}, {"2", false}, {"3", true}}}, ""
		for study := r.take(awaited); study != ""; study = r.take(awaited) {
			taken += study + " "
		}
		if taken != want {
			t.Errorf("%d shards awaited: sealed anew are %q, want %q", awaited, taken, want)
		}
	}
}
