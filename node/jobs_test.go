package node

import (
	"context"
	"encoding/json"
	"testing"

	"osteon/dicomsvc/repair"
	"osteon/node/member"
)

// Only the node that is to make a shard knows that it cannot, so the others ask it.
func TestOthersTellTheirRepair(t *testing.T) {
	t.Parallel()
	a, _ := startPair(t)
	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	told := 0
	a.member.Gatherer().AskLive(ctx, member.Request{Repair: true}, func(answer []byte) {
		var s repair.Status
		if err := json.Unmarshal(answer, &s); err != nil {
			t.Errorf("%.60q: %v", answer, err)
		}
		told++
	})
	if told != 1 {
		t.Errorf("%d nodes told their repair, want the other one", told)
	}
}
