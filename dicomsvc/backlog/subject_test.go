package backlog

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/catalog"
	"osteon/raft/ring"
)

func TestAReadOfOneWaitingInstanceKnowsThePatientOfItsStudy(t *testing.T) {
	move := catalog.CarryCorrection{Record: catalog.CorrectionRecord{Correction: catalog.Correction{
		ID: [16]byte{1}, Kind: catalog.MoveStudy, Study: "0", To: catalog.PatientKey{ID: "C"}, Why: "test",
	}}}
	for name, test := range map[string]struct {
		inMemory int
		before   []catalog.Command
		want     string
		seen     int
	}{
		"all on disk":     {0, nil, "A", 2},
		"first in memory": {1, nil, "A", 2},
		"moved":           {0, []catalog.Command{move}, "C", 3},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: func(string, ...[]byte) [32]byte { return [32]byte{} }})
			check(err)
			defer cat.Close()
			edition := catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("6")}
			entry, err := catalog.Encode(catalog.Batch{Time: time.Now(), Commands: append([]catalog.Command{edition}, test.before...)})
			check(err)
			cat.Apply([]ring.Entry{{Index: 1, Term: 1, Data: entry}})

			var view draftView
			view.init(overflowingSet(t, test.inMemory), cat, time.Now)
			defer view.close()
			var item catalog.AddItem
			for i, patient := range []string{"A", "B", "B"} {
				item = numberedItem(3 * i)
				item.PatientKey.ID = patient
				view.pending.add(item, time.Time{})
			}
			r, err := view.reader(t.Context(), Subject{Instances: []string{item.SOPInstanceUID}})
			check(err)
			defer r.Close()
			claim, err := r.Claim(t.Context(), item.StudyInstanceUID)
			check(err)
			study, err := r.Study(t.Context(), item.StudyInstanceUID)
			if check(err); claim.Patient.ID != test.want || study.Instances != test.seen {
				t.Errorf("the study is %q's, judged by %d instances", claim.Patient.ID, study.Instances)
			}
		})
	}
}
