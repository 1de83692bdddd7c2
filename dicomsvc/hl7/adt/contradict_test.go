package adt

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func (s *site) wantDoubted(want ...string) {
	s.t.Helper()
	var got []string
	for d, err := range s.catalog.Doubts(s.ctx, "") {
		s.must(err)
		got = append(got, d.Study)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("the doubted studies are %v, want %v", got, want)
	}
}

func TestAContradictingMessageAppliesOnlyAfterAnAnswer(t *testing.T) {
	t.Parallel()
	for id, segments := range map[string][]string{"1": {"A08", "PID|||1||Sued^Sara||19600405"}, "2": {"A40", "PID|||2||Sued^Sara||19600405", "MRG|1"}} {
		s := newSite(t)
		study := s.image("1", "Nord^Nina", "19400302")
		s.send("A04", "PID|||1||Nord^Nina||19400302")
		m := s.message(segments[0], segments[1:]...)
		s.apply(m)
		s.want(study, "1|Nord^Nina|19400302|F")
		s.wantDoubts(identity.OtherPerson)
		open, err := s.cfg.Identity.Doubts(s.ctx, catalog.Principal{})
		s.must(err)
		_, err = s.cfg.Identity.Settle(s.ctx, catalog.Principal{}, open[0].ID, identity.AnswerApply, "checked")
		s.must(err)
		s.apply(m)
		s.catchUp()
		s.want(study, id+"|Sued^Sara|19600405|F")
		s.wantDoubted()
	}
}

func TestTheRegistrysFirstWordDoubtsTheStudiesUntilItIsTakenBack(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	study := s.image("1", "Nord^Nina", "19400302")
	s.send("A08", "PID|||1||Sued^Sara||19600405")
	s.want(study, "1|Nord^Nina|19400302|F")
	s.wantDoubted(study)
	s.send("A08", "PID|||1||Berg^Nina||19400302")
	s.want(study, "1|Berg^Nina|19400302|F")
	s.wantDoubted()
}

func TestTheCheckAfterAnUpgradeFindsEarlierMixUps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		hers, renamed := s.add("1", "Nord^Nina", "19400302"), s.add("1", "Sued^Sara", "19600405")
		s.add("2", "Alder^Ada", "19500607")
		second := s.add("2", "Birch^Bea", "19700809")
		s.do(catalog.Correct{Correction: catalog.Correction{
			ID: [16]byte{1}, Kind: catalog.CorrectPatient, Patient: key("1"), Ahead: true,
			PatientAttributes: s.encode(map[dicom.Tag]string{dicom.PatientName: "Berg^Nina", dicom.PatientBirthDate: "19400302"}),
		}})
		_, err := s.cfg.Identity.Link(s.ctx, catalog.Principal{}, identity.Change{Patient: key("1"), Other: key("2"), Why: "HL7 ADT^A04 1 from HIS"})
		s.must(err)
		s.do(setting.Edition.Put(catalog.EditionIdentity))
		ctx, cancel := context.WithTimeout(s.ctx, 5500*time.Millisecond)
		defer cancel()
		s.cfg.Identity.RunCheck(ctx)
		s.wantDoubted(renamed, second)
		s.want(renamed, "1|Sued^Sara|19600405|F")
		s.want(hers, "1|Berg^Nina|19400302|F")
		s.wantLinked("1")
		s.wantDoubts(identity.TwoPatients)
	})
}

func TestAPlaceholderDoesNotMakeRoomForAnotherPerson(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	study := s.image("1", "Nord^Nina", "19400302")
	late := s.message("A08", "PID|||1~9^^^CLINIC||Sued^Sam||19600405")
	for _, person := range []string{"Nord^Nina||19400302", "UNKNOWN^MALE", "Doe^John||19700101", "Sued^Sam||19600405"} {
		s.send("A08", "PID|||1||"+person)
		s.want(study, "1|Nord^Nina|19400302|F")
	}
	s.apply(late)
	s.wantLinked("1")
}

func TestOnlyTheLinkToAStrangerIsCut(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.image("1", "Nord^Nina", "19400302")
	_, err := s.cfg.Identity.Link(s.ctx, catalog.Principal{}, identity.Change{Patient: key("1"), Other: key("1@EAST"), Why: "checked"})
	s.must(err)
	s.send("A24", "PID|||1", "PID|||2^^^CLINIC")
	s.send("A24", "PID|||1", "PID|||3^^^CLINIC")
	s.image("3@CLINIC", "Sued^Sam", "19600405")
	s.must(s.cfg.Identity.Check(s.ctx))
	s.wantLinked("1", "2@CLINIC", "1@EAST")
	s.wantDoubts(identity.TwoPatients)
}

func TestACorrectionWithoutStudiesDoesNotRenameAStranger(t *testing.T) {
	t.Parallel()
	for _, person := range []string{"Berg^Nina||19400302", "Nord^Nina||19400203"} {
		s := newSite(t)
		gone := s.image("1", "Nord^Nina", "19400302")
		s.send("A08", "PID|||1||"+person)
		s.do(catalog.Correct{Correction: catalog.Correction{
			ID: [16]byte{1}, Kind: catalog.MoveStudy, Study: gone, To: key("2"), PatientAttributes: s.encode(map[dicom.Tag]string{dicom.PatientName: "Alder^Ada"}),
		}})
		stranger := s.image("1", "Sued^Sara", "19600405")
		s.want(stranger, "1|Sued^Sara|19600405|F")
		s.wantDoubted(stranger)
	}
}

func TestAMessageThatChangesNothingCountsAsIgnored(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	late := s.message("A08", "PID|||1||Old^Nina||19400302")
	for _, c := range []struct {
		ignored  bool
		segments []string
	}{
		{false, []string{"A04", "PID|||1||Nord^Nina||19400302"}},
		{false, []string{"A08", "PID|||1||Nord^Nina||19400302"}},
		{true, []string{"A02", "PID|||1||Nord^Nina||19400302"}},
		{true, []string{"A08", "PID|||1||Sued^Sara||19600405"}},
		{true, []string{"A40", "PID|||2||Sued^Sara||19600405", "MRG|1"}},
		{false, []string{"A40", "PID|||1", "MRG|3"}},
		{false, []string{"A24", "PID|||1", "PID|||2^^^CLINIC"}},
		{false, []string{"A29", "PID|||4"}},
	} {
		if got := s.send(c.segments[0], c.segments[1:]...); got.Ignored != c.ignored {
			t.Errorf("%q: Ignored is %t: %s", c.segments, got.Ignored, got.Summary)
		}
	}
	if got := s.apply(late); !got.Ignored {
		t.Errorf("an outdated update counts as applied: %s", got.Summary)
	}
}

func TestASharedNumberLinksOnlyPeopleWhoAreAlike(t *testing.T) {
	t.Parallel()
	for _, other := range []string{"Pine^Pia", "Pine^Pia||19610203", "Oak^Twin||19610203"} {
		s := newSite(t)
		s.image("7@CLINIC", "Oak^Olga", "19610203")
		s.send("A08", "PID|||1~7^^^CLINIC||"+other)
		s.wantLinked("1")
		s.wantDoubts(identity.TwoPatients)
	}
}

func TestAnUpdateWithAPriorIDRaisesAQuestion(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.image("1", "Nord^Nina", "19400302")
	s.send("A08", "PID|||2||Nord^Nina||19400302", "MRG|1")
	s.wantDoubts(identity.OtherPatient)
}

func TestACuratorsWrongLinkCutsNoRightOne(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.image("1", "Nord^Nina", "19400302")
	s.image("1@EAST", "Sued^Sam", "19600405")
	s.send("A24", "PID|||1", "PID|||2^^^CLINIC")
	_, err := s.cfg.Identity.Link(s.ctx, catalog.Principal{}, identity.Change{Patient: key("1"), Other: key("1@EAST"), Why: "a mistake"})
	s.must(err)
	s.image("2@CLINIC", "Nord^Nina", "19400302")
	s.must(s.cfg.Identity.Check(s.ctx))
	s.wantLinked("1", "2@CLINIC", "1@EAST")
	s.wantDoubts()
}
