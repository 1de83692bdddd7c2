package setting

import (
	"encoding/json"
	"testing"
	"time"
)

func TestStoredBytesOfRoles(t *testing.T) {
	stores(t, TokenGrants.Key("ab"), json.RawMessage(`[]`), "token/grants/ab", "[]")
	stores(t, Emergencies.Key("person/alice"), Emergency{Reason: "stroke", Until: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)},
		"emergency/person/alice", `{"reason":"stroke","until":"2026-03-01T12:00:00Z"}`)
}
