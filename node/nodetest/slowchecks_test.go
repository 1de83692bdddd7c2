package nodetest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

func TestAnIdleViewAndAPaddedIDAreReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &stored{t: t, ring: New(t, Config{Seed: 1})}
		defer s.ring.Close()
		s.a = s.ring.Found("a1", "a")
		s.ring.AwaitReady()
		s.store()
		time.Sleep(10 * time.Second) // the catalog applies the image
		m := s.a.Node().Member()
		uids := sure(m.Catalog().StudiesAfter(t.Context(), "", 1))
		study := sure(m.Catalog().Study(t.Context(), uids[0]))
		register := func(title, modality string) {
			view := []catalog.View{{Keys: []catalog.Key{{Tag: dicom.Modality, Values: []string{modality}}}}}
			s.ring.must(m.Do(t.Context(), m.System(), catalog.PutAE{AE: catalog.AE{Title: title, Services: catalog.ServiceQuery, Views: view}}))
		}
		failures := func() (text string) {
			time.Sleep(11 * time.Minute)
			for _, n := range s.ring.Nodes() {
				for _, job := range n.Node().Member().Jobs().Statuses() {
					text += job.Cause
				}
			}
			return text
		}
		register("RIGHT", "*")
		register("TYPO", "NOSUCH")
		merge := catalog.Correction{ID: [16]byte{1}, Kind: catalog.MergePatient, Patient: study.PatientKey, To: catalog.PatientKey{ID: " P9"}, Why: "test"}
		s.ring.must(m.Do(t.Context(), m.System(), catalog.Correct{Correction: merge}))
		if got := failures(); !strings.Contains(got, "the view of the AE TYPO matches") || !strings.Contains(got, "correction 1 names") {
			t.Errorf("the jobs report %q", got)
		}
		register("TYPO", "*")
		if got := failures(); strings.Contains(got, "view") {
			t.Errorf("with a corrected view, the jobs report %q", got)
		}
	})
}
