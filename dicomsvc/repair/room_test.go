package repair

import (
	"testing"

	"osteon/erasure/place"
	"osteon/erasure/room"
)

func TestShortRoomGoesToThePacksInMostDanger(t *testing.T) {
	self, last, spare := place.NodeID{1}, repairJob{margin: 0}, repairJob{margin: 2, doubled: 2}
	wanted := map[int]int64{last.safety(): 500, spare.safety(): 500}
	for reserve, want := range map[int64]int{24: 2, 25: 1, 900: 1} {
		v := ringView{by: map[place.NodeID]place.Node{self: {ID: self, Free: 1024}}, reserve: room.Reserve{self: reserve}}
		if got := v.ration([]repairJob{last, spare}, wanted, self); len(got) != want || got[0] != last {
			t.Errorf("with a reserve of %d: got %+v, want the first %d", reserve, got, want)
		}
	}
}
