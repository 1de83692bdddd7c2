package adt

import (
	"testing"

	"osteon/dicomsvc/hl7/inbox"
)

func TestALateSecondRunChangesNoPatient(t *testing.T) {
	s := newSite(t)
	studies := []string{s.image("P1", "Roe^Ann", "19500203"), s.image("P2", "Roe^Ann", "19500203")}
	messages := []inbox.Received{
		s.message("A08", "PID|1||P2^^^HOSP||Rowe^Ann||19500204|F"),
		s.message("A40", "PID|1||P1^^^HOSP||Roe^Ann", "MRG|P2^^^HOSP"),
		s.message("A08", "PID|1||P1^^^HOSP||Roe^Ann^May"),
	}
	for _, m := range messages {
		s.apply(m)
	}
	corrections := len(s.corrections())
	for _, m := range messages {
		s.apply(m)
		for _, uid := range studies {
			s.want(uid, "P1|Roe^Ann^May|19500203|F")
		}
	}
	s.wantCorrections(corrections)
	s.wantDoubts()
}

func TestTheCorrectionOfAnOvertakenRunDoesNotLast(t *testing.T) {
	s := newSite(t)
	uid := s.image("P1", "Roe^Ann", "19500203")
	s.send("A08", "PID|1||P1^^^HOSP||Rowe^Ann")
	stale, err := table.Load(s.ctx, s.catalog.Reader, keyOf(key("P1")))
	s.must(err)
	s.send("A08", "PID|1||P1^^^HOSP||Roe^Ann^May")
	studies, err := s.catalog.PatientStudies(s.ctx, key("P1"))
	s.must(err)
	_, err = s.enforce(s.ctx, s.cfg.Ring.AsSystem(), stale, studies)
	s.must(err)
	s.catchUp()
	s.want(uid, "P1|Roe^Ann^May|19500203|F")
}
