package setting

import (
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

func TestStoredBytesOfTheMajorityAndTheFloor(t *testing.T) {
	stores(t, Majority, "b", "site/majority", "b")
	floor := LoweredFloor{
		Version: 1, Level: place.SurviveNode, Until: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC),
		Ring: place.RingID{1}, RingEpoch: 2,
	}
	stores(t, CommitFloor, floor, "commit/floor", `{"version":1,"level":"node",`+
		`"until":"2026-03-01T12:00:00Z","ring":"01000000-0000-0000-0000-000000000000","ring_epoch":2}`)
}

func TestStoredBytesOfAVacancy(t *testing.T) {
	stores(t, Vacancies.Key("id"), Vacancy{Version: 1, Joined: 2}, "site/vacancy/id", `{"version":1,"joined":2}`)
}

func TestStoredBytesOfARehearsal(t *testing.T) {
	const never = `"0001-01-01T00:00:00Z"`
	stores(t, LastRestore, Restoration{Version: 1, Rehearsal: true}, "backup/restored",
		`{"version":1,"began":`+never+`,"backup":`+never+`,"epoch":0,"index":0,"first":0,"newest":`+never+`,"rehearsal":true}`)
}

func TestStoredBytesOfLimitsAndBulkMarks(t *testing.T) {
	limit := SiteLimit{Version: 1, Rate: 2_500_000, Hours: "07:00-19:00"}
	stores(t, SiteLimits.Key("b"), limit, "site/limit/b", `{"version":1,"rate":2500000,"hours":"07:00-19:00"}`)
	stores(t, BulkAEs.Key("RESEARCH"), true, "bulk/ae/RESEARCH", "\x01")
	stores(t, BulkTokens.Key("export"), true, "bulk/token/export", "\x01")
}

func TestStoredBytesOfPlaceholders(t *testing.T) {
	list := catalog.Placeholders{Version: 1, Names: []string{"ER^*"}, BirthDates: []string{"0701"}}
	stores(t, Placeholders, list, "identity/placeholders", `{"version":1,"names":["ER^*"],"birth_dates":["0701"]}`)
	stores(t, IdentityRule, 1, "identity/rule", "1")
}
