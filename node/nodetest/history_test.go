package nodetest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node/admin"
	"osteon/node/health"
	reports "osteon/node/history"
	"osteon/raft/catalog"
)

// getFromAdmin calls a route of a node's admin API.
func getFromAdmin[A any](t *testing.T, n *Node, path string) (answer A) {
	t.Helper()
	mux, w := http.NewServeMux(), httptest.NewRecorder()
	n.Node().Admin().Mount(mux, func(*http.Request) catalog.Principal { return admin.SocketCaller(n.Node().ID()) })
	mux.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", path, nil))
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil || w.Code != http.StatusOK {
		t.Fatalf("GET %s: %d %s", path, w.Code, w.Body)
	}
	return answer
}

func TestANodeKnowsTheHistoryOfAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := New(t, Config{Seed: 1, Raft: calmRaft})
		defer ring.Close()
		a, b := ring.Found("a1", "a"), ring.Join("b1", "b")
		ring.AwaitReady()
		b.Disk.SetFree(600<<30, 1000<<30)
		object := damageObject(1, 1)
		if err := putDamageObject(b.Node(), object); err != nil {
			t.Fatal(err)
		}
		if read, err := readObjects(b.Node(), 1); err != nil || len(read) != 1 {
			t.Fatalf("read %d objects: %v", len(read), err)
		}
		time.Sleep(10*time.Minute + 30*time.Second) // virtual; the first measurement is saved

		work := getFromAdmin[reports.TrafficReport](t, a, "/v1/traffic?span=1h").Total
		if size := int64(len(object)); work.Stores.Count != 1 || work.Reads.Count != 1 || work.StoredBytes != size || work.ReadBytes != size {
			t.Errorf("a1 reports %+v for one store and one read of %d bytes at b1", work, size)
		}
		if c := getFromAdmin[health.Checkup](t, a, "/v1/nodes/b1/doctor"); c.Node != "b1" || len(c.Findings) == 0 {
			t.Errorf("the checkup of b1: %+v", c)
		}

		b.Kill()
		a.PowerCut(1)
		a.Start()
		ring.Await("a1 has replayed its log", func() bool { return len(a.Node().Topology()) == 2 })
		site := getFromAdmin[reports.CapacityReport](t, a, "/v1/capacity").Sites[1]
		if site.Total != 1000<<30 || site.Used>>20 < 400<<10-1 || len(site.History) != 1 || site.Nodes[0].Error == "" {
			t.Errorf("after a restart without b1, a1 reports %+v", site)
		}
	})
}
