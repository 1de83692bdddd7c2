package erasure

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/erasure/place"
)

func TestThePartnerIsAtTheNearestSite(t *testing.T) {
	t.Run("four sites", synctested(func(t *testing.T) {
		m := openStores(t, "aabccd", testAck)
		ms := map[place.SiteID]int{}
		m.nodes[0].cfg.RoundTrip = func(id place.NodeID) (time.Duration, bool) {
			n, known := ms[m.node(id).node.Site]
			return time.Duration(n) * time.Millisecond, known
		}
		expect := func(when, want string) {
			t.Helper()
			chosen := map[place.NodeID]string{}
			for study := range byte(200) {
				first := m.nodes[0].partners([]byte{study})[0]
				chosen[first.ID] = string(first.Site)
			}
			if got := strings.Join(slices.Sorted(maps.Values(chosen)), ""); got != want {
				t.Errorf("%s: partners at %s, want %s", when, got, want)
			}
		}
		expect("nothing is measured", "bccd")
		ms["a"], ms["b"], ms["c"] = 0, 40, 10
		expect("c is nearest", "cc")
		ms["c"] = 90
		expect("the line to c is busy", "cc")
		time.Sleep(distanceKept + time.Second)
		expect("c stays far", "b")
		ms["d"] = 43
		expect("d is about as near", "bd")
		m.turn(m.nodes[2], false)
		m.nodes[0].late(m.nodes[5].node.ID)
		expect("b is down and d is late", "cc")
	}))
}
