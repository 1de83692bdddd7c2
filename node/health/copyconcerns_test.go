package health

import (
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/offsite"
)

func TestCopyFindings(t *testing.T) {
	now := time.Now()
	hour, days := now.Add(-time.Hour), now.Add(-240*time.Hour)
	for _, tt := range []struct {
		status offsite.Status
		health Health
		found  string
		lag    time.Duration
	}{
		{offsite.Status{Shards: 4, Waiting: 1, Oldest: hour, Looked: now}, HealthGood, "3 of this node's 4", time.Hour},
		{offsite.Status{Shards: 4}, HealthUnknown, "incomplete", 0},
		{offsite.Status{Waiting: 2, Dead: true, Why: "refused"}, HealthBad, "at least 2 shards", 0},
		{offsite.Status{Dead: true, Why: "refused", FailingSince: hour}, HealthBad, "refused", time.Hour},
		{offsite.Status{Why: "no lock", FailingSince: hour}, HealthWarn, "no lock", time.Hour},
		{offsite.Status{Waiting: 1, Oldest: days}, HealthBad, "behind", 240 * time.Hour},
		{offsite.Status{Foreign: 2, ForeignExample: "shards/x"}, HealthBad, "shards/x", 0},
		{offsite.Status{Restoring: true}, HealthGood, "only reads", 0},
		{offsite.Status{Restoring: true, Back: offsite.BackStatus{Stranded: 2}}, HealthWarn, "2 packs", 0},
		{offsite.Status{Back: offsite.BackStatus{Left: 3}}, HealthWarn, "rebuild 3 shards", 0},
		{offsite.Status{Cold: 2, ColdClass: "GLACIER"}, HealthWarn, "class GLACIER", 0},
		{offsite.Status{Missing: 1}, HealthBad, "vanished", 0},
		{offsite.Status{Rewritten: 1, RewrittenAt: hour}, HealthWarn, "written again", 0},
		{offsite.Status{Rewritten: 1, RewrittenAt: days}, HealthGood, "0 of", 0},
		{offsite.Status{VersionsDenied: true}, HealthWarn, "list versions", 0},
	} {
		got := CopyReport{CopyStatus: tt.status}.Findings(now)
		if len(got) != 1 || got[0].Health != tt.health || !strings.Contains(got[0].Found, tt.found) || copyLag(tt.status, now) != tt.lag {
			t.Errorf("%+v: got %+v and a lag of %v", tt.status, got, copyLag(tt.status, now))
		}
	}
}
