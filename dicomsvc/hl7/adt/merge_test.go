package adt

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
)

func TestHL7Behaviour18MergeKeepsPID3(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	a, b, c := s.image("A", "Old^Bea", "19700102"), s.image("B", "Doe^Bea", "19700102"), s.image("C", "Old^Cyd", "19700103")
	d := s.image("D", "Doe^Dee", "19700104")
	effect := s.send("A40",
		"PID|||B~A||Doe^Bea", "MRG|A", // both are known
		"PID|||X||Doe^Cyd", "MRG|C", // only the prior one is
		"PID|||D", "MRG|Y", // only the survivor is
		"PID|||N||^^^^^^L", "MRG|O") // neither is
	if !slices.Equal(effect.Corrections, []uint64{1, 2, 3, 4}) || effect.Doubt {
		t.Errorf("effect: %+v", effect)
	}
	s.want(a, "B|Doe^Bea|19700102|F")
	s.want(b, "B|Doe^Bea|19700102|F")
	s.want(c, "X|Doe^Cyd|19700103|F")
	s.want(d, "D|Doe^Dee|19700104|F")
	s.want(s.add("A", "Old^Bea", "19700102"), "B|Doe^Bea|19700102|F")
	s.want(s.add("Y", "Old^Dee", "19700104"), "D|Doe^Dee|19700104|F")
	s.want(s.add("O", "Own^Name", "19700105"), "N|Own^Name|19700105|F")
	s.undo(2)
	s.want(c, "C|Old^Cyd|19700103|F")

	clinic := s.image("7@CLINIC", "Roe", "")
	s.send("A40", "PID|||8^^^CLINIC~R", "MRG|Q~7^^^CLINIC") // each issuer by itself
	s.want(clinic, "8@CLINIC|Roe||F")
	s.want(s.add("Q", "Roe", ""), "R|Roe||F")
	s.send("A47", "PID|||S", "MRG|8^^^CLINIC")
	s.want(clinic, "S|Roe||F")
}

func TestHL7Behaviour19MergesTwiceReversedOrOntoThemselves(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	a, b := s.image("A", "Old^Ann", "19500203"), s.image("B", "Doe^Ann", "19500203")
	first := s.message("A40", "PID|||B||Doe^Ann", "MRG|A")
	s.apply(first)
	s.apply(first)
	s.send("A40", "PID|||B||Doe^Ann", "MRG|A")
	s.send("A40", "PID|||B||Doe^Ann", "MRG|B")
	s.send("A40", "PID|||B~Z||Doe^Ann", "MRG|B")
	s.wantCorrections(1)
	s.wantDoubts()

	reversed := s.message("A40", "PID|||A||Old^Ann", "MRG|B")
	if effect := s.apply(reversed); !effect.Doubt {
		t.Errorf("a reversed merge: %+v", effect)
	}
	s.send("A40", "PID|||C||Third^Ann", "MRG|A")
	s.wantDoubts(identity.ReversedMerge, identity.TwoPatients)
	s.wantCorrections(1)
	s.want(a, "B|Doe^Ann|19500203|F")

	s.send("A08", "PID|||A||Later^Ann") // the old ID reaches the survivor
	s.want(b, "B|Later^Ann|19500203|F")
	s.send("A40", "PID|||A", "MRG|D")
	s.want(s.add("D", "Fourth^Ann", "19500203"), "B|Later^Ann|19500203|F")

	s.undo(1)
	s.apply(first)
	s.want(a, "A|Later^Ann|19500203|F") // the update goes with the ID that it named
	s.want(b, "B|Doe^Ann|19500203|F")
	s.apply(reversed)
	s.want(b, "A|Later^Ann|19500203|F")
}

func TestIDChangeOntoAnotherPatientIsADoubt(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	study := s.image("1", "Doe^Jane", "19700101")
	s.image("2", "Roe^Ann", "19800101")
	s.image("3", "DOE^J", "")
	s.send("A47", "PID|||2||Doe^Jane||19700101", "MRG|1")
	s.wantDoubts(identity.IDTaken)
	s.wantCorrections(0)
	s.send("A47", "PID|||3||Doe^Jane||19700101", "MRG|1")
	s.want(study, "3|Doe^Jane|19700101|F")
}

func TestApplyResumesAfterAnyFailure(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for step := uint64(1); ; step++ {
		from, to, before := fmt.Sprint("A", step), fmt.Sprint("B", step), len(s.corrections())
		study := s.image(from, "Old^Ann", "19500203")
		s.image(to, "Doe^Ann", "19500203")
		r := s.message("A40", "PID|||"+to+"~"+to+"^^^CLINIC||Roe^Ann", "MRG|"+from)
		s.failAt = s.catalog.Applied() + step
		if _, err := s.Apply(s.ctx, r); err == nil {
			if step < 4 {
				t.Errorf("failure %d went unnoticed", step)
			}
			return
		}
		if effect := s.apply(r); len(effect.Corrections) != 2 {
			t.Errorf("after failure %d: %+v", step, effect)
		}
		s.want(study, to+"|Roe^Ann|19500203|F")
		s.wantCorrections(before + 2)
		s.wantLinked(to, to+"@CLINIC")
	}
}

// Random merges agree with a model in which only a patient who is still there can go.
func TestMergesNeverMakeACycle(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for seed := range uint64(20) {
		rng, into := rand.New(rand.NewPCG(seed, 19)), map[string]string{}
		id := func() string { return fmt.Sprint(seed, "-", rng.IntN(5)) }
		survivor := func(id string) string {
			for into[id] != "" {
				id = into[id]
			}
			return id
		}
		studies := map[string]string{}
		for range 12 {
			from, to := id(), id()
			if rng.IntN(3) == 0 {
				studies[s.image(from, "Doe", "")] = from
				continue
			}
			s.send("A40", "PID|||"+to, "MRG|"+from)
			if into[from] == "" && survivor(to) != from {
				into[from] = survivor(to)
			}
		}
		for study, named := range studies {
			s.want(study, survivor(named)+"|Doe||F")
		}
	}
}

func TestFollowBringsADataSetUpToDate(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.send("A01", "PID|||B||Before^Bea||19700101|F")
	ordered := s.now()
	s.send("A40", "PID|||B|||||M", "MRG|A")
	follow := func(since time.Time) string {
		set := &dicom.Dataset{}
		setKey(set, key("A"))
		setText(set, dicom.PatientName, "Order")
		setText(set, dicom.PatientSex, "F")
		s.must(Follow(s.ctx, s.catalog.Reader, set, since))
		return fmt.Sprint([]string{set.String(dicom.PatientID), set.String(dicom.PatientName), set.String(dicom.PatientBirthDate), set.String(dicom.PatientSex)})
	}
	if got := follow(ordered); got != "[B Order 19700101 M]" {
		t.Errorf("after the merge: %s", got)
	}
	s.undo(1)
	if got := follow(ordered); got != "[A Order  F]" {
		t.Errorf("after its undo: %s", got)
	}
}

func TestAccountNumberIsNoPatientID(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	prior, stranger := s.image("2", "Doe^Jane", "19700101"), s.image("777", "Roe^Ann", "19800101")
	s.send("A40", "PID|||1^^^HOSP^MR||Doe^Jane", "MRG|2^^^HOSP^MR~777^^^HOSP^AN")
	s.want(prior, "1|Doe^Jane|19700101|F")
	s.send("A08", "PID|||777^^^HOSP^VN~3^^^HOSP^MR||New^Born")
	s.want(stranger, "777|Roe^Ann|19800101|F")
}

func TestEveryMergeEventIsAppliedOrAsked(t *testing.T) {
	t.Parallel()
	for _, event := range []string{"A30", "A36", "A39", "A46"} {
		s := newSite(t)
		study := s.image("OLD", "Doe", "19700101")
		s.send(event, "PID||NEW|NEW", "MRG|OLD|||OLD")
		s.want(study, "NEW|Doe|19700101|F")
		s.wantDoubts()
	}
	for event, mrg := range map[string]string{"A39": "MRG||||OLD", "A43": "MRG|OLD", "A44": "MRG|OLD", "A45": "MRG|OLD", "A48": "MRG|OLD"} {
		s := newSite(t)
		s.send(event, "PID||NEW|NEW", mrg) // no study is at stake yet
		study := s.image("OLD", "Doe", "19700101")
		s.send(event, "PID||OLD|OLD", mrg) // the patient stays the same
		s.wantDoubts()
		if effect := s.send(event, "PID||NEW|NEW", mrg); !effect.Doubt {
			t.Errorf("%s: %+v, want a question", event, effect)
		}
		s.want(study, "OLD|Doe|19700101|F")
		s.wantDoubts(identity.OtherPatient)
	}
}

func TestSharedNumberLinksNoStrangers(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.sender.Issuers = append(s.sender.Issuers, "SOUTH", "SSA")
	s.send("A08", "PID|||N1~999^^^SSA||Cedar^Cleo||19550303|F")
	s.send("A08", "PID|||S1^^^SOUTH~999^^^SSA||Dogwood^Dan||19910404|M")
	s.wantLinked("S1@SOUTH")
	s.wantDoubts(identity.TwoPatients)
	s.send("A08", "PID|||S2^^^SOUTH~999^^^SSA||Married^Cleo||19550303|F")
	s.wantLinked("N1", "S2@SOUTH", "999@SSA")
}
