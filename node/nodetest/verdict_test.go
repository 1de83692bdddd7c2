package nodetest

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// judged returns how many images a retrieval of a study gets, and its verdict. A search for the
// study's images and a worker must get the same verdict.
func (s *scenario) judged(at, study string) (count int, v verdict.Verdict) {
	s.Helper()
	queries := s.node(at).Node().Archive().Queries()
	for _, err := range verdict.Into(&v, queries.Instances(s.Context(), person("ann"), query.Selection{StudyInstanceUIDs: []string{study}})) {
		if count++; err != nil {
			s.Fatalf("study %s at %s: %v", study, at, err)
		}
	}
	var ofSearch verdict.Verdict
	images := &catalog.Query{Level: catalog.LevelImage, Relational: true, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}}}}
	for range verdict.Into(&ofSearch, queries.Search(s.Context(), person("ann"), images)) {
	}
	ofWorker := sure(queries.Judge(s.Context(), study))
	if ofSearch.InDoubt != v.InDoubt || ofWorker.InDoubt != v.InDoubt {
		s.Errorf("study %s at %s: a retrieval gets %+v, a search %+v and a worker %+v", study, at, v, ofSearch, ofWorker)
	}
	return count, v
}

// perform reports a performed procedure step of a study, and completes it if asked to.
func (s *scenario) perform(study, step string, completes bool) {
	s.Helper()
	workflow := s.node("a1").Node().Archive().Workflow()
	set := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "IN PROGRESS", dicom.PerformedStationAETitle, "CT")
	set.Set(dicom.Element{Tag: dicom.ScheduledStepAttributesSequence, VR: dicom.SQ, Items: []*dicom.Dataset{dicom.ItemWith(dicom.StudyInstanceUID, study)}})
	err := workflow.CreatePerformed(s.Context(), storePrincipal, step, set)
	if completes && err == nil {
		err = workflow.SetPerformed(s.Context(), storePrincipal, step, dicom.ItemWith(dicom.PerformedProcedureStepStatus, "COMPLETED"))
	}
	if err != nil {
		s.Fatal(err)
	}
}

func TestACutLinePutsOnlyTheOpenStudiesInDoubt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		const old, open, sealed, completed, resumed, elsewhere, unknown = "2.25.81", "2.25.82", "2.25.83", "2.25.84", "2.25.85", "2.25.86", "2.25.87"
		powerCut := func() { // an hour of a running ring would take a minute of processor time
			for _, n := range s.ring.Nodes() {
				n.Kill()
			}
			time.Sleep(65 * time.Minute)
			for _, n := range s.ring.Nodes() {
				n.Start()
			}
			s.ring.Await("b1 has caught up", s.node("b1").Node().Member().CaughtUp)
		}
		s.grow("c1", old, 2)
		time.Sleep(10 * time.Second)
		powerCut()
		time.Sleep(6 * time.Minute)
		for _, study := range []string{open, sealed, completed, resumed} {
			s.grow("c1", study, 2)
		}
		s.grow("a1", elsewhere, 2)
		s.perform(completed, "2.25.1", true)
		s.perform(resumed, "2.25.2", true)
		s.perform(resumed, "2.25.3", false)
		if err := s.node("a1").Node().Archive().Sealer().SealNow(t.Context(), sealed); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		s.ring.Net.Split("c1", "c2")
		time.Sleep(time.Minute)
		s.grow("c1", open, 4)
		s.grow("c1", unknown, 1)

		check := func(when string) {
			for study, isInDoubt := range map[string]bool{old: false, open: true, sealed: true, completed: false, resumed: true, elsewhere: false} {
				if count, v := s.judged("b1", study); count != 2 || v != (verdict.Verdict{InDoubt: isInDoubt}) {
					t.Errorf("%s, study %s: %d images, %+v; want 2, in doubt: %t", when, study, count, v, isInDoubt)
				}
			}
			if _, err := s.listed("b1", unknown); !errors.Is(err, status.ErrUnavailable) || verdict.Is(err) {
				t.Errorf("%s, a study that only the island knows: %v; want a refusal", when, err)
			}
		}
		check("after the cut")
		for study, isInDoubt := range map[string]bool{old: false, open: false, elsewhere: true} {
			if _, v := s.judged("c2", study); v.InDoubt != isInDoubt || v.Behind == 0 {
				t.Errorf("on the island, study %s: %+v; want it stale, and in doubt: %t", study, v, isInDoubt)
			}
		}

		powerCut()
		time.Sleep(20 * time.Second)
		check("after a restart, an hour later")

		s.ring.Net.Heal()
		// The line can heal between two reads, so a retrieval follows each verdict of a worker.
		s.ring.Await("the study is whole", func() bool {
			ofWorker := sure(s.node("b1").Node().Archive().Queries().Judge(s.Context(), open))
			count, err := s.listed("b1", open)
			if count != 6 && (err == nil || !ofWorker.InDoubt) {
				t.Fatalf("while the line heals: %d of 6 images, error %v, and a worker gets %+v", count, err, ofWorker)
			}
			return err == nil && ofWorker.IsPlain()
		})
	})
}

func TestTheRejectionOfAStudyInDoubtEndsAsAPart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		const study = "2.25.81"
		reject := func() error {
			return s.node("b1").Node().Archive().Curation().Reject(t.Context(), person("ann"), curate.Removal{Study: study}, "113037")
		}
		s.grow("c1", study, 2)
		time.Sleep(10 * time.Second)
		s.ring.Net.Split("c1", "c2")
		time.Sleep(time.Minute)
		s.grow("c1", study, 2)
		if v, _ := errors.AsType[verdict.Verdict](reject()); !v.InDoubt {
			t.Error("the rejection of half a study ends as a success")
		}
		if count, _ := s.listed("b1", study); count != 0 {
			t.Errorf("%d images are still shown", count)
		}
		s.ring.Net.Heal()
		s.ring.Await("the rejection is whole", func() bool { return reject() == nil })
		if count, err := s.listed("b1", study); count != 0 || err != nil {
			t.Errorf("%d images are shown after the rejection, error %v", count, err)
		}
	})
}

// The receiver dies before the catalog has its images, so only the second copies can tell.
func TestOneNodeThatIsDownPutsNoStudyInDoubt(t *testing.T) {
	t.Parallel()
	for _, isSingle := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var atNextStart bool
			s := newCalmScenario(t, 68, 3, 1, func(cfg *config.Config) { cfg.Ack.Single = atNextStart })
			s.node("c1").Stop()
			atNextStart = isSingle
			s.node("c1").Start()
			time.Sleep(20 * time.Second)
			s.grow("c1", "2.25.81", 2)
			time.Sleep(time.Minute)
			s.grow("c1", "2.25.81", 4)
			s.grow("c1", "2.25.82", 1)
			s.node("c1").Kill()
			for _, at := range []string{"a1", "b1"} { // the patient's ID is the study's UID
				if count, err := s.selected(at, query.Selection{PatientIDs: []string{"2.25.82"}}); count != 1 || (err != nil) != isSingle {
					t.Errorf("a new patient at %s, with ack.single %t: %d images, %v", at, isSingle, count, err)
				}
			}
			for _, at := range []string{"a1", "b1"} {
				if count, v := s.judged(at, "2.25.81"); count != 6 || v != (verdict.Verdict{InDoubt: isSingle}) {
					t.Errorf("at %s, with ack.single %t: %d of 6 images, %+v", at, isSingle, count, v)
				}
			}
			time.Sleep(time.Minute)
			began := time.Now()
			if s.judged("a1", "2.25.81"); time.Since(began) > 500*time.Millisecond {
				t.Errorf("three reads waited for %s of virtual time", time.Since(began))
			}
		})
	}
}

// New images find their second holders among the nodes that are up.
func TestAStudyThatBeginsAfterTwoNodesWentDownIsWhole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		s.grow("c1", "2.25.81", 1)
		s.node("b2").Kill()
		s.node("c2").Kill()
		time.Sleep(time.Minute)
		s.grow("c1", "2.25.82", 1)
		for study, isInDoubt := range map[string]bool{"2.25.81": true, "2.25.82": false} {
			if count, v := s.judged("a1", study); count != 1 || v.InDoubt != isInDoubt {
				t.Errorf("study %s: %d images, %+v; want it in doubt: %t", study, count, v, isInDoubt)
			}
		}
	})
}

// Two nodes of an island hold an image, and the third has no catalog entry to learn it from.
func TestANodeOfAnIslandKnowsThatItLacksWhatItsNeighboursHold(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 69, 3, 3, sealByHand)
		s.grow("c1", "2.25.81", 1)
		time.Sleep(10 * time.Second)
		s.ring.Net.Split("c1", "c2", "c3")
		time.Sleep(time.Minute)
		s.grow("c1", "2.25.81", 1)
		parts := 0
		for _, at := range []string{"c1", "c2", "c3"} {
			count, v := s.judged(at, "2.25.81")
			if v.InDoubt != (count == 1) {
				t.Errorf("at %s: %d of 2 images, %+v", at, count, v)
			}
			parts += 2 - count
		}
		if parts != 1 {
			t.Errorf("%d nodes lack the image, want the one that does not hold it", parts)
		}
	})
}

func TestAnImageThatIsRepeatedAcrossACutTakesItsCorrectionBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		first := s.store("a1", false)
		time.Sleep(5 * time.Second)
		s.ring.Net.Split("c1", "c2")
		time.Sleep(20 * time.Second)
		s.put("c1", s.again(first))
		time.Sleep(time.Second)
		s.put("a1", first)
		time.Sleep(10 * time.Second)
		s.ring.Net.Heal()
		var asked []catalog.QCItem
		s.ring.Await("the ring has the correction", func() bool {
			asked = sure(catalog.Resends(t.Context(), s.node("a1").Node().Catalog(), first.study))
			return len(asked) > 0
		})
		if !asked[0].IsTakenBack {
			t.Errorf("the ring may serve the correction by itself: %+v", asked)
		}
	})
}

// The image lies at a1 and at a node that b1's catalog does not list.
func TestANodeThatHasMissedAJoinCountsTheNewNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		const study = "2.25.81"
		s.grow("b1", study, 2)
		time.Sleep(10 * time.Second)
		s.node("b1").Kill()
		s.ring.Join("b2", "b")
		time.Sleep(10 * time.Second)
		s.node("c1").Stop()
		time.Sleep(10 * time.Second)
		s.grow("b2", study, 1)
		s.ring.Net.Split("b1", "c1")
		s.node("b1").Start()
		s.node("c1").Start()
		for range 20 { // until the two have a leader, and b1 has caught up
			time.Sleep(50 * time.Millisecond)
			s.wantNoSilentPart(t, "beside the cut", "b1", study, 3)
		}
	})
}
