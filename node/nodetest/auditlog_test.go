package nodetest

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	guard "osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/replica"
	"osteon/node"
	"osteon/raft/catalog"
)

// recordRead writes an audit record of a read at a node.
func recordRead(t *testing.T, n *Node, user string) {
	t.Helper()
	now := n.Clock.Now()
	if _, err := n.Node().Audit().Append(audit.Record{
		Time: now, Last: now, Node: n.Name, Kind: "person", User: user, Action: "retrieve", Outcome: "ok", Requests: 1,
		Subjects: []audit.Subject{{Study: "2.25.22"}},
	}); err != nil {
		t.Fatal(err)
	}
}

// wantReaders waits until a node lists the reads of exactly these users.
func wantReaders(t *testing.T, n *Node, within time.Duration, want string) {
	t.Helper()
	var users []string
	for end := time.Now().Add(within); time.Now().Before(end); time.Sleep(100 * time.Millisecond) { // virtual time
		if n.Node() == nil {
			continue
		}
		page, err := n.Node().Audit().List(t.Context(), audit.Filter{Study: "2.25.22"}, "", 1000)
		users = nil
		for _, r := range page.Records {
			if r.User != "" {
				users = append(users, r.User)
			}
		}
		if slices.Sort(users); err == nil && strings.Join(users, " ") == want {
			return
		}
	}
	t.Fatalf("after %s node %s lists %q, want %q", within, n.Name, users, want)
}

func verifyAudit(t *testing.T, n *Node) replica.Report {
	t.Helper()
	r, err := n.Node().AuditReplicas().Verify(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestAuditRecordsOutliveTheirSite(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		// A silent node delays no other, and gets the records of a dead node from a third.
		s.ring.Net.Isolate("c")
		recordRead(t, s.a, "alice")
		wantReaders(t, s.b, 5*time.Second, "alice")
		recordRead(t, s.a, "bob")
		wantReaders(t, s.b, 5*time.Second, "alice bob")
		for range 100 { // a busy node pushes less often
			recordRead(t, s.a, "")
			time.Sleep(100 * time.Millisecond)
		}
		recordRead(t, s.a, "busy")
		wantReaders(t, s.b, 5*time.Second, "alice bob busy")
		s.a.Kill()
		s.ring.Net.Heal()
		s.ring.Await("b sees c", func() bool { return s.b.Node().Member().Topology().Live(s.c.Node().ID()) })
		if r := verifyAudit(t, s.b); !r.Intact || len(r.Checked) != 2 || len(r.Skipped) != 1 {
			t.Errorf("without a site: %+v", r)
		}
		wantReaders(t, s.c, 70*time.Second, "alice bob busy")

		// An island keeps its records through a power cut, and merges them afterwards.
		s.a.Start()
		s.ring.Net.Isolate("a")
		recordRead(t, s.a, "carol")
		recordRead(t, s.b, "dan")
		wantReaders(t, s.a, time.Second, "alice bob busy carol")
		s.a.PowerCut(0)
		s.a.Start()
		s.ring.Net.Heal()
		for _, n := range s.ring.Nodes() {
			wantReaders(t, n, 70*time.Second, "alice bob busy carol dan")
		}

		// A node that stops hands over its last record.
		s.ring.AwaitReady()
		s.ring.Await("c sees b", func() bool { return s.c.Node().Member().Topology().Live(s.b.Node().ID()) })
		recordRead(t, s.c, "erin")
		s.c.Stop()
		wantReaders(t, s.b, time.Second, "alice bob busy carol dan erin")
		if r := verifyAudit(t, s.a); !r.Intact || len(r.Losses) > 0 {
			t.Errorf("after the merge: %+v", r)
		}
	})
}

func TestRemovedAuditStoreIsNoticedAndRefilled(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		recordRead(t, s.a, "alice")
		s.a.Stop()
		if err := s.a.Disk.Mount().RemoveAll(s.a.Config().Dir + "/audit"); err != nil {
			t.Fatal(err)
		}
		s.a.Start()
		wantReaders(t, s.a, 30*time.Second, "alice")
		s.ring.Await("b checks a", func() bool { return len(verifyAudit(t, s.b).Checked) == 3 })
		if r := verifyAudit(t, s.b); r.Intact || len(r.Problems) > 0 || len(r.Losses) == 0 || r.Losses[0].Node != "a1" {
			t.Errorf("got %+v, want a loss at a1", r)
		}
	})
}

func TestRestoredRingHasTheAuditLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var backup bytes.Buffer
		users := ""
		for _, user := range []string{"alice", "bob", "carol"} { // each ring is restored from the last
			ring := New(t, Config{Seed: uint64(len(users) + 1)})
			defer ring.Close()
			n, req := ring.Insert("a1", "a", NewDisk()), node.InitRequest{RingName: user, NodeName: "a1", Site: "a"}
			if users != "" {
				req.Backup = &backup
			}
			if _, err := node.Init(t.Context(), n.Config(), n.Env(), req); err != nil {
				t.Fatal(err)
			}
			n.Start()
			ring.AwaitReady()
			recordRead(t, n, user)
			users = strings.TrimSpace(users + " " + user)
			joined := ring.Join("b1", "b")
			wantReaders(t, joined, 30*time.Second, users)
			if r := verifyAudit(t, joined); !r.Intact {
				t.Errorf("ring of %s: %+v", user, r)
			}
			backup.Reset()
			if err := joined.Node().Keys().WriteTable(t.Context(), &backup); err != nil {
				t.Fatal(err)
			}
			if err := joined.Node().AuditReplicas().WriteBackup(t.Context(), &backup); err != nil {
				t.Fatal(err)
			}
			ring.Close()
		}
	})
}

func TestAuditStoreSurvivesAClockThatIsSetBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, clock := audit.Open(audit.Config{FS: NewDisk().Mount(), Dir: "/audit"}), NewClock()
		if err := store.Begin("log"); err != nil {
			t.Fatal(err)
		}
		first := clock.Now()
		time.Sleep(time.Second)
		clock.Set(-time.Minute)
		_, err := store.Append(audit.Record{Time: first, Last: clock.Now(), Requests: 2})
		if err = errors.Join(err, store.Sync(t.Context()), store.Close()); err != nil {
			t.Error(err)
		}
	})
}

func TestAReadAtAFullDiskIsOnRecordAtAnotherNode(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		s.a.Disk.SetFree(0, 1<<40)
		for _, user := range []string{"alice", "bob"} { // the store accepts the first, and then knows better
			who := catalog.Principal{Kind: catalog.PrincipalPerson, Name: user}
			s.a.Node().Archive().Guard().Note(t.Context(), guard.Record{Who: who, Action: guard.Retrieve, Study: "2.25.22"}, nil)
			time.Sleep(5 * time.Second)
		}
		s.a.Kill()
		s.a.Disk.SetFree(1<<39, 1<<40)
		s.a.Start()
		for _, n := range s.ring.Nodes() {
			wantReaders(t, n, 70*time.Second, "alice bob")
		}
	})
}
