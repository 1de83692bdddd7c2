package nodetest

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"osteon/raft/catalog"
)

// The reserve for new images follows from the bytes that each disk holds. If two nodes differ in
// those, one expects the other to rebuild shards for which that one sees no room.
func TestNodesSoonAgreeOnWhatTheDisksHold(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		for range 12 {
			s.prior(1, 1000)
		}
		early, late := s.node("a1").Node().Archive().Ring(), s.node("b1").Node().Archive().Ring()
		time.Sleep(6 * time.Minute)
		sure(early.Demand(t.Context()))
		s.prior(1, 1000) // less than a tenth more
		time.Sleep(15 * time.Second)
		var counted, held int64
		a, b := sure(early.Demand(t.Context())).Held, sure(late.Demand(t.Context())).Held
		for disk, load := range sure(catalog.DiskLoads(t.Context(), s.node("a1").Node().Catalog().Reader)) {
			counted, held = counted+a[disk.Disk], held+load.Bytes
		}
		if counted != held || counted == 0 || !maps.Equal(a, b) {
			t.Errorf("a1 counts %d of %d bytes; it has %v, and b1 %v", counted, held, a, b)
		}
	})
}
