package nodetest

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// The leader has the nodes' catalogs compared, and every node knows whose is another one: here c1's, which applied something that is not in the log.
func TestF64CatalogsAreCompared(t *testing.T) {
	t.Parallel()
	for name, differ := range map[string][]string{"the same": nil, "another one at c1": {"c1"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newCalmScenario(t, 64, 3, 1, nil)
				s.store("a1", false)
				s.ring.AwaitReady()
				for _, name := range differ {
					entry, err := catalog.Encode(catalog.Batch{Time: time.Now(), Commands: []catalog.Command{catalog.PutSetting{Key: "a", Value: []byte("b")}}})
					if err != nil {
						t.Fatal(err)
					}
					cat := s.node(name).Node().Catalog()
					cat.Apply([]ring.Entry{{Index: cat.Applied() + 1, Data: entry}})
				}
				s.store("a1", false)
				time.Sleep(12 * time.Minute)
				for _, n := range s.ring.Nodes() {
					var got member.Replicas
					raw, err := n.Node().Catalog().Setting("ring/replicas")
					if err == nil {
						err = json.Unmarshal(raw, &got)
					}
					if err != nil || got.Nodes != 3 || !slices.Equal(got.Differ, differ) {
						t.Errorf("%s knows %+v, %v; want %v to differ", n.Name, got, err, differ)
					}
				}
			})
		})
	}
}
