package node

import (
	"strings"
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
)

func TestFloorAndMajorityAreAudited(t *testing.T) {
	t.Parallel()
	_, client := registryNode(t, func(c *config.Config) { c.Commit.Floor = place.SurviveSite })
	request := admin.FloorRequest{Level: place.SurviveNone, For: config.Duration(time.Hour), Reason: "flood"}
	if r, err := client.LowerCommitFloor(t.Context(), request); err != nil || r.Level != place.SurviveNone {
		t.Fatalf("lower: %+v, %v", r, err)
	}
	if r, err := client.ResetCommitFloor(t.Context()); err != nil || r.Level != place.SurviveSite {
		t.Fatalf("reset: %+v, %v", r, err)
	}
	if m, err := client.ChooseMajority(t.Context(), "a"); err != nil || m.Chosen != "a" {
		t.Fatalf("choose: %+v, %v", m, err)
	}
	for _, want := range []string{"level=none for=1h0m0s reason=flood", "DELETE /v1/commitments/floor", `site="a"`} {
		await(t, want, func() bool { return strings.Contains(strings.Join(auditLines(t, client, ""), "\n"), want) })
	}
}
