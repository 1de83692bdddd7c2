package seal

import "testing"

// Only weak packs are resealed whatever else goes on.
func TestResealsWaitByTheirKind(t *testing.T) {
	for _, tt := range []struct {
		awaited        int
		paused, recent bool
		want           string
	}{
		{want: "lazy weak leaves "},
		{awaited: 1, want: "weak "},
		{paused: true, want: "lazy weak "},
		{recent: true, want: "weak leaves "},
	} {
		r, taken := resealer{queue: []dueStudy{{study: "lazy", lazy: true}, {study: "weak"}, {study: "leaves", leaves: true}}}, ""
		for len(r.queue) > 0 {
			if study := r.take(tt.awaited, tt.paused, tt.recent); study != "" {
				taken += study + " "
			}
		}
		if taken != tt.want {
			t.Errorf("%+v: resealed are %q", tt, taken)
		}
	}
}
