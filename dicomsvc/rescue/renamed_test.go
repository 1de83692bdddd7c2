package rescue

import (
	"testing"
	"time"

	"osteon/raft/catalog"
)

func TestAMoveExplainsOnlyThePatientWhomItMoved(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2026, 1, 2, hour, 0, 0, 0, time.UTC) }
	series := func(from, to string) catalog.Correction {
		return catalog.Correction{Kind: catalog.MoveSeries, Study: from, ToUID: to}
	}
	study := func(to string) catalog.Correction {
		return catalog.Correction{Kind: catalog.MoveStudy, Study: "D", To: catalog.PatientKey{ID: to}}
	}
	merge := catalog.Correction{Kind: catalog.MergePatient, Patient: catalog.PatientKey{ID: "B2"}, To: catalog.PatientKey{ID: "B"}}
	intoA := catalog.Correction{Kind: catalog.MergePatient, Patient: patientKey("B"), To: patientKey("A")}
	type decisions = []catalog.Correction // at 1 and 3 o'clock
	type arrivals = map[string]int        // the hour, by Patient ID
	for name, test := range map[string]struct {
		decisions decisions
		study     string // as received; A's study D shows the instances
		arrivals  arrivals
		explained bool
	}{
		"a moved series":                  {decisions{series("S", "D")}, "S", arrivals{"B": 0}, true},
		"a series moved twice":            {decisions{series("S", "X"), series("X", "D")}, "S", arrivals{"B": 0}, true},
		"two destinations":                {decisions{series("S", "X"), series("S", "D")}, "S", arrivals{"B": 2}, true},
		"an instance of the destination":  {decisions{series("S", "D")}, "D", arrivals{"B": 0}, false},
		"a later move of another series":  {decisions{series("S", "D"), series("X", "D")}, "S", arrivals{"B": 2}, false},
		"a later move of the study":       {decisions{study("C"), study("A")}, "D", arrivals{"B": 2}, false},
		"the patient between two moves":   {decisions{study("C"), study("A")}, "D", arrivals{"C": 2}, true},
		"another person under A's ID":     {decisions{study("A")}, "D", arrivals{"A": 2}, false},
		"a stranger after a merge into A": {decisions{study("A"), intoA}, "D", arrivals{"B": 0, "A": 2}, false},
		"a merge, and then a move":        {decisions{merge, study("A")}, "D", arrivals{"B2": 0, "B": 4}, true},
	} {
		rs := newRenamings()
		for i, c := range test.decisions {
			rs.decided(catalog.CorrectionRecord{Correction: c, At: at(2*i + 1)})
		}
		for id, hour := range test.arrivals {
			rs.add(renaming{study: test.study, shownIn: "D", from: patientKey(id), to: patientKey("A")}, at(hour))
		}
		if got := rs.unexplained(); (len(got) == 0) != test.explained {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
