package dicomsvc_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A sealer went away for good in the middle of an encode. The leader gives that up, because
// its shards would keep other nodes from being drained.
func TestEncodeOfALostSealerIsGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var ahead atomic.Int64
		c := newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
			cfg.Leads = func() bool { return true }
			cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		})
		a := c.nodes[0]
		if _, err := a.put(object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1")); err != nil {
			t.Fatal(err)
		}
		c.settled()
		begin := catalog.SealBegin{
			Encode: place.EncodeID{1}, Pack: place.PackID{1}, Study: "1.2", Sealer: place.NodeID{1}, Geometry: place.Geometry{K: 1},
			Placement: place.Placement{{Node: a.place.ID, Disk: a.place.Disk, Site: a.place.Site}}, CellBytes: 1 << 16, BlockBytes: 1 << 12,
		}
		for l, err := range a.cat.Versions(t.Context(), "1.2", "") {
			if err != nil {
				t.Fatal(err)
			}
			begin.Versions = append(begin.Versions, l.Instance.Version)
		}
		if r, _, err := a.cat.Do(t.Context(), catalog.Principal{}, begin); err != nil || r[0].Err() != nil {
			t.Fatal(r, err)
		}
		for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
			ahead.Add(int64(10 * time.Second))
			if encodes, err := a.cat.Encodes(t.Context()); err == nil && len(encodes) == 0 {
				return
			}
			if time.Since(began) > 20*time.Second {
				t.Fatalf("the encode is there after %s", time.Duration(ahead.Load()))
			}
		}
	})
}
