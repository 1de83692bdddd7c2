package nodetest

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	guard "osteon/dicomsvc/access"
	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// change changes a node by an admin's word at another.
func (s *scenario) change(at, name, act string, req safety.DutyRequest) (safety.DutyResult, error) {
	return s.node(at).Node().Duties().ChangeNode(s.Context(), operator, name, act, req)
}

// stateOf is what a node's status says of another; empty: not listed.
func (s *scenario) stateOf(at, name string) string {
	status, err := s.node(at).Node().Health().Status(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	for _, m := range status.Nodes {
		if m.Name == name {
			return m.State
		}
	}
	return ""
}

// A drained node holds nothing that the ring needs, so its disk may burn; after its removal nobody lets it in again.
func TestDrainedNodeIsNotMissed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 61, 3, 1, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Seal.Old = config.Duration(time.Hour), config.Duration(time.Hour)
		})
		var stored []*object
		for range 4 {
			stored = append(stored, s.store("c1", false))
		}
		if _, err := s.change("a1", "c1", "remove", safety.DutyRequest{}); err == nil {
			t.Error("a node that is up and holds instances was removed without a word")
		}
		r, err := s.change("a1", "c1", "drain", safety.DutyRequest{Why: "old disks", Force: true}) // two sites survive less
		if err != nil || !r.Done || r.Copies == 0 || r.After.Quorum != "none" {
			t.Fatalf("drain: %+v, %v", r, err)
		}
		s.ring.Await("c1 drained", func() bool { return s.stateOf("b1", "c1") == "drained" })
		if r = sure(s.change("b1", "c1", "remove", safety.DutyRequest{DryRun: true})); r.Copies > 0 {
			t.Errorf("an idle node is drained with %d unsealed instances", r.Copies)
		}
		for _, m := range s.node("b1").Node().Topology() {
			if m.Data != (m.Name != "c1") {
				t.Errorf("%s is asked to keep data: %t", m.Name, m.Data)
			}
		}
		leaver := s.node("c1").Node().Archive().Guard()
		recordRead(t, s.node("c1"), "alice")
		if r, err = s.change("b1", "c1", "remove", safety.DutyRequest{}); err != nil || r.Lost != 0 || r.Copies+r.Shards != 0 {
			t.Fatalf("remove: %+v, %v", r, err)
		}
		call, err := leaver.Begin(catalog.Principal{Kind: catalog.PrincipalAnonymous}, guard.Retrieve)
		if call.End(t.Context(), err); !errors.Is(err, status.ErrResources) {
			t.Errorf("a read whose record the ring would never get: %v", err)
		}
		wantReaders(t, s.node("a1"), 5*time.Second, "alice")
		s.ring.Await("c1 out of Raft, and ended by the refusal of the others", func() bool {
			return len(s.node("a1").Node().Ring().Servers()) == 2 && s.node("c1").Node() == nil
		})
		if err := s.node("c1").TryStart(); err == nil {
			s.ring.Await("the removed node ends again", func() bool { return s.node("c1").Node() == nil })
		}
		if list := s.stateOf("a1", "c1"); list != "" {
			t.Errorf("the removed node is listed as %s", list)
		}
		for _, o := range stored {
			s.wantReadable("a1", o)
			s.wantReadable("b1", o)
		}
		for _, act := range []string{"cordon", "drain"} {
			if r, err := s.change("a1", "b1", act, safety.DutyRequest{}); err == nil || r.Done || !strings.Contains(err.Error(), "studies have no redundancy") {
				t.Errorf("%s of the last other site: %+v, %v; want it refused without force", act, r, err)
			}
		}
		s.store("a1", false)
	})
}

// Without its last node at a second site a ring commits what one site has, and scanners delete it: an admin is told so before.
func TestLastNodeOfASecondSiteGoesOnlyByForce(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name         string
		sites, nodes int
		floor        place.Survive
		asks         bool
	}{
		{"the last of two sites", 2, 1, "", true},
		{"one of two at its site", 2, 2, "", false},
		{"one site since ever", 1, 3, "", false},
		{"one of three sites", 3, 1, "", false},
		{"commit.floor says site", 2, 1, place.SurviveSite, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScenario(t, 71, tc.sites, tc.nodes, func(cfg *config.Config) { cfg.Commit.Floor = tc.floor })
				last := string(rune('a'+tc.sites-1)) + strconv.Itoa(tc.nodes)
				for _, act := range []string{"drain", "revoke", "remove"} {
					r, err := s.change("a1", last, act, safety.DutyRequest{DryRun: true})
					if asks := strings.Contains(strings.Join(r.Stops, "\n"), "scanners are told to delete"); err != nil || asks != tc.asks {
						t.Errorf("%s %s: %q, %v; want a word about scanners: %t", act, last, r.Stops, err, tc.asks)
					}
				}
				if !tc.asks {
					return
				}
				if r, err := s.change("a1", last, "drain", safety.DutyRequest{}); err == nil || r.Done || !strings.Contains(err.Error(), "scanners are told to delete") {
					t.Errorf("drain without force: %+v, %v; want it refused, and why", r, err)
				}
			})
		})
	}
}

// A node whose certificate is revoked is refused by everybody at once, and let in again when that is taken back.
func TestF60RevokedNodeIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 62, 3, 1, nil)
		o := s.store("c1", false)
		if _, err := s.change("a1", "c1", "revoke", safety.DutyRequest{Why: "stolen"}); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("c1 refused", func() bool { return s.node("c1").Node() == nil })
		s.ring.Await("its vote given away", func() bool {
			return !slices.ContainsFunc(votersOf(s.ring), func(m ring.Server) bool { return m.Node == s.idOf("c1") })
		})
		s.wantReadable("a1", o)
		for _, act := range []string{"cordon", "drain"} {
			if _, err := s.change("b1", "c1", act, safety.DutyRequest{Force: true}); !errors.Is(err, config.ErrUsage) || s.stateOf("b1", "c1") != "revoked" {
				t.Errorf("%s of a stolen node: %v, and it is %s; want ErrUsage and it refused as before", act, err, s.stateOf("b1", "c1"))
			}
		}
		if _, err := s.change("b1", "c1", "uncordon", safety.DutyRequest{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		s.node("c1").Start()
		s.ring.AwaitReady()
		s.wantReadable("c1", o)
	})
}

func (s *scenario) idOf(name string) (id place.NodeID) {
	nodes, err := s.node("a1").Node().Catalog().Nodes(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	for _, n := range nodes {
		if n.Name == name && n.State != catalog.NodeRemoved {
			id = n.ID
		}
	}
	return id
}

// Two sites and a witness at a third place: either site may be lost, and the other one stores, seals and decides.
func TestWitnessKeepsTheQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 63, 2, 2, nil)
		if _, err := s.ring.enrol(t.Context(), member.JoinRequest{NodeName: "w1", Site: "w", Witness: true}); err != nil {
			t.Fatal(err)
		}
		s.node("w1").Start()
		s.ring.AwaitReady()
		s.ring.Await("five voters", func() bool { return len(votersOf(s.ring)) == 5 })
		if _, err := putObject(t.Context(), s.node("w1").Node(), s.load.fresh()); err == nil {
			t.Error("a witness took an instance")
		}
		for _, lost := range []string{"a", "b"} {
			for _, n := range s.ring.Nodes() {
				if string(n.Site) == lost {
					n.Kill()
				}
			}
			at := map[string]string{"a": "b1", "b": "a1"}[lost]
			o := s.store(at, true)
			s.ring.Await("applied without site "+lost, func() bool {
				_, err := s.node(at).Node().Catalog().Find(t.Context(), o.version)
				return err == nil
			})
			for _, n := range s.ring.Nodes() {
				n.Start()
			}
			s.ring.AwaitReady()
			// Gossip may still declare a node dead that has just returned. Until the node has refuted
			// that, its site has no partner for a store.
			time.Sleep(10 * time.Second)
		}
		for p, err := range s.node("a1").Node().Catalog().AllPacks(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			for _, slot := range p.Placement {
				if slot.Site == "w" {
					t.Error("a shard was placed at the witness")
				}
			}
		}
	})
}

// While a site is paused nothing new is placed there, and the ring says when that ends.
func TestPausedSiteGetsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 64, 3, 1, nil)
		r, err := s.node("a1").Node().Duties().ChangeSite(t.Context(), operator, "c", "pause", safety.DutyRequest{For: config.Duration(2 * time.Minute)})
		if err != nil || r.State != "paused" || len(r.Stops) != 0 {
			t.Fatalf("pause: %+v, %v", r, err)
		}
		if _, err := s.node("b1").Node().Duties().ChangeSite(t.Context(), operator, "b", "pause", safety.DutyRequest{}); err == nil {
			t.Error("a second site was paused without a word")
		}
		s.ring.Await("c1 paused everywhere", func() bool { return s.stateOf("b1", "c1") == "paused" })
		o := s.store("a1", false)
		var pack *catalog.Pack
		s.ring.Await("sealed", func() bool {
			for p, err := range s.node("a1").Node().Catalog().AllPacks(t.Context()) {
				if err == nil {
					pack = p
				}
			}
			return pack != nil
		})
		for _, slot := range pack.Placement {
			if slot.Site == "c" {
				t.Error("a shard was placed at the paused site")
			}
		}
		s.wantReadable("c1", o)
		time.Sleep(time.Minute)
		s.ring.Await("the pause ends by itself", func() bool { return s.stateOf("b1", "c1") == "active" })
	})
}

// A ring in which nodes of an older release may be uses nothing that they would stop at, until all are upgraded and an admin says so.
func TestF40UpgradeIsFinalizedWhenAllAreNew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 65, 3, 1, nil)
		a := s.node("a1").Node()
		old := catalog.PutSetting{Key: "ring/edition"} // as the release before left it
		if _, _, err := a.Catalog().Do(t.Context(), catalog.Principal{}, old); err != nil {
			t.Fatal(err)
		}
		if _, err := s.change("a1", "c1", "cordon", safety.DutyRequest{}); !errors.Is(err, catalog.ErrEdition) {
			t.Errorf("a new command before all nodes are upgraded: %v, want ErrEdition", err)
		}
		s.store("c1", false) // everything else goes on
		s.node("c1").Kill()
		if u, err := a.Member().FinalizeUpgrade(t.Context(), a.Member().System()); err == nil || !slices.Equal(u.Waits, []string{"c1"}) {
			t.Errorf("finalized while c1 is down: %+v, %v", u, err)
		}
		s.ring.Await("b1 is said to stop the ring while c1 is down", func() bool {
			r, err := s.change("a1", "b1", "restart-check", safety.DutyRequest{})
			return err == nil && len(r.Stops) > 0 && r.After.Stores == place.SurviveLost && r.After.Quorum == place.SurviveLost
		})
		s.node("c1").Start()
		s.ring.AwaitReady()
		if u, err := a.Member().FinalizeUpgrade(t.Context(), a.Member().System()); err != nil || u.Edition != catalog.Edition {
			t.Fatalf("finalize: %+v, %v", u, err)
		}
		if _, err := s.change("b1", "c1", "cordon", safety.DutyRequest{}); err != nil {
			t.Errorf("cordon after the upgrade: %v", err)
		}
	})
}

func TestDoctorFindsWhatIsWrong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 66, 3, 1, nil)
		healthOf := func(check string) health.Health {
			for _, f := range s.node("a1").Node().Health().Doctor(t.Context()).Findings {
				if f.Check == check {
					if f.Health != health.HealthGood && f.Remedy == "" {
						t.Errorf("%s is %s, and nothing is said that helps", check, f.Health)
					}
					return f.Health
				}
			}
			return "not checked"
		}
		for _, check := range []string{"clock", "fsync", "link to b1", "link to c1", "certificate", "ready"} {
			if got := healthOf(check); got != health.HealthGood {
				t.Errorf("%s in a sound ring: %s", check, got)
			}
		}
		if got := healthOf("key escrow"); got != health.HealthWarn {
			t.Errorf("keys that nobody has outside of the ring: %s", got)
		}
		exported := catalog.PutSetting{Key: "ring/key-exports", Value: []byte("2001-02-03T12:00:00Z\n2002-03-04T12:00:00Z")}
		if _, _, err := s.node("a1").Node().Catalog().Do(t.Context(), catalog.Principal{}, exported); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("the last backup is told", func() bool {
			return slices.ContainsFunc(s.node("a1").Node().Health().Doctor(t.Context()).Findings, func(f health.Finding) bool {
				return f.Check == "key escrow" && f.Health == health.HealthWarn && strings.Contains(f.Found, "2002-03-04")
			})
		})
		recipient := catalog.PutSetting{Key: "ring/escrow", Value: []byte("age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p")}
		if _, _, err := s.node("a1").Node().Catalog().Do(t.Context(), catalog.Principal{}, recipient); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("keys are in escrow", func() bool { return healthOf("key escrow") == health.HealthGood })
		s.node("a1").Clock.Set(-10 * time.Minute)
		if got := healthOf("clock"); got != health.HealthBad {
			t.Errorf("a clock 10 min behind: %s", got)
		}
		s.node("a1").Clock.Set(0)
		s.ring.Net.Change("b1", "a1", func(p *Path) { p.Delay = 150 * time.Millisecond })
		slow := slices.IndexFunc(s.node("a1").Node().Health().Doctor(t.Context()).Findings, func(f health.Finding) bool {
			return f.Check == "link to b1" && f.Health == health.HealthWarn && !strings.Contains(f.Remedy, "ack.") // far less than ack.wait
		})
		if slow < 0 {
			t.Errorf("a slow line is not told, or settings are blamed for it: %+v", s.node("a1").Node().Health().Doctor(t.Context()).Findings)
		}
		s.node("c1").Kill()
		if got := healthOf("link to c1"); got != health.HealthBad {
			t.Errorf("the link to a dead node: %s", got)
		}
	})
}

// Two of three sites are gone for good. One node of the third goes on as the ring, the other follows it; what they hold is read, what they
// do not is named, and a node that comes back from the dead is refused until somebody says that it follows.
func TestF38TwoSitesLostForGood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 67, 3, 2, nil)
		held := s.store("a1", false) // in a1's journal and at another site
		gone := s.store("b1", false) // at site b and one other
		s.ring.Await("both are listed at site a", func() bool {
			for _, o := range []*object{held, gone} {
				if _, err := s.node("a1").Node().Catalog().Find(t.Context(), o.version); err != nil {
					return false
				}
			}
			return true
		})
		for _, n := range s.ring.Nodes() {
			if n.Site != "a" {
				n.Kill()
			}
		}
		a1, a2 := s.node("a1"), s.node("a2")
		a1.Stop()
		a2.Stop()
		seen, err := member.ExamineRecovery(t.Context(), a1.Config(), a1.Env(), []string{"a2"})
		if err != nil || seen.Epoch != 0 {
			t.Fatalf("examine: %+v, %v", seen, err)
		}
		done, err := member.Recover(t.Context(), a1.Config(), a1.Env(), []string{"a2"})
		if err != nil || done.Epoch != 1 || !slices.Equal(done.Lost, seen.Lost) {
			t.Fatalf("recover: %+v, %v; examined %+v", done, err, seen)
		}
		a1.Start()
		s.ring.AwaitReady()
		if err := member.Follow(t.Context(), a2.Config(), a2.Env(), done.Epoch); err != nil {
			t.Fatal(err)
		}
		a2.Start()
		s.ring.AwaitReady()
		s.wantReadable("a1", held)
		s.wantReadable("a2", held)
		s.store("a2", true)
		s.ring.Await("the ring decides again", func() bool {
			return a1.Node().Archive().Backlog().Waiting()+a2.Node().Archive().Backlog().Waiting() == 0
		})
		if lost := len(done.Lost) > 0; lost == (s.readable("a1", gone) == "read "+gone.version.String()) {
			t.Errorf("%d studies are said to be lost, and the instance of site b: %s", len(done.Lost), s.readable("a1", gone))
		}
		b1 := s.node("b1") // was not lost after all
		if err := b1.TryStart(); err == nil {
			time.Sleep(10 * time.Second)
			if n := b1.Node(); n != nil && n.Ready() == nil {
				t.Error("a node of the ring of before is ready beside the recovered one")
			}
		}
		b1.Stop()
		if err := member.Follow(t.Context(), b1.Config(), b1.Env(), done.Epoch); err != nil {
			t.Fatal(err)
		}
		b1.Start()
		s.ring.AwaitReady()
		s.wantReadable("a2", gone)
		s.ring.Join("d1", "d") // the recovered ring grows again
		s.ring.AwaitReady()
		s.wantReadable("d1", held)
	})
}

// The power went where the majority of the votes was lost, so the catalogs of those that are left lie behind their logs: which of them knows the most is
// told by the logs.
func TestRecoveryIsExaminedByTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 68, 3, 1, nil)
		a1 := s.node("a1")
		s.store("a1", false)
		s.ring.Await("it is listed", func() bool { return a1.Node().Archive().Backlog().Waiting() == 0 })
		known := a1.Node().Catalog().Applied()
		for _, n := range s.ring.Nodes() {
			n.PowerCut(0)
		}
		want := func(r member.Recovery, err error) {
			t.Helper()
			if err != nil || r.Applied < known || r.Term == 0 || r.Studies != 1 || len(r.Lost) > 0 {
				t.Errorf("got %+v, %v; want entry %d at least, and one study", r, err, known)
			}
		}
		want(member.ExamineRecovery(t.Context(), a1.Config(), a1.Env(), []string{"b1", "c1"}))
		want(member.Recover(t.Context(), a1.Config(), a1.Env(), []string{"b1", "c1"}))
	})
}

// The power went everywhere, and the ring does not come back: a node's directory gives the keys of all that it knew to be sealed, although its catalog lies
// behind.
func TestRemainsKnowTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 69, 3, 1, nil)
		a1, o := s.node("a1"), s.store("a1", false)
		s.ring.Await("it is sealed", func() bool { return a1.Node().Archive().Sealer().SealNow(t.Context(), o.study) == nil })
		known := a1.Node().Catalog().Applied()
		for _, n := range s.ring.Nodes() {
			n.PowerCut(0)
		}
		left, err := node.OpenRemains(a1.Config().Dir, a1.Env())
		if err != nil {
			t.Fatal(err)
		}
		defer left.Close()
		var keys bytes.Buffer
		if err := left.WriteKeyTable(t.Context(), &keys); err != nil {
			t.Fatal(err)
		}
		table, err := rescue.OpenTable(&keys)
		if err != nil {
			t.Fatal(err)
		}
		if pack, err := table.Next(); err != nil || pack.Versions != 1 || left.Applied() < known {
			t.Errorf("as of entry %d of %d the first pack is %+v, %v", left.Applied(), known, pack, err)
		}
	})
}

// An instance whose note a journal does not give is listed all the same, each time, so that a rescue can say that it lacks it.
func TestRemainsListWhatTheyCannotRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 69, 1, 1, nil)
		a1 := s.node("a1")
		s.store("a1", false)
		a1.PowerCut(0)
		var refusal error
		env := a1.Env()
		env.FS = errorfs.Wrap(env.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".seg") {
				return refusal
			}
			return nil
		}))
		left, err := node.OpenRemains(a1.Config().Dir, env)
		if err != nil {
			t.Fatal(err)
		}
		defer left.Close()
		for _, refusal = range []error{syscall.EIO, io.EOF, nil} { // a segment that is cut short is damaged from then on
			listed := 0
			for in, err := range left.Journalled(t.Context()) {
				if err != nil {
					t.Fatal(err)
				}
				if _, err := in.Open(); err == nil {
					t.Errorf("after %v it opens", refusal)
				}
				listed++
			}
			if listed != 1 {
				t.Errorf("after %v: %d instances are listed, want 1", refusal, listed)
			}
		}
	})
}

// Two machines joined at the same moment under one name. An admin who means the dead one does not remove the other.
func TestNodesOfOneName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 70, 2, 1, nil)
		twin := catalog.Node{ID: place.NodeID{0xff}, Name: "b1", Site: "b", Disk: place.DiskID{0xff}, Address: "10.9.9.9:7400", Incarnation: 1}
		if _, _, err := s.node("a1").Node().Catalog().Do(t.Context(), catalog.Principal{}, catalog.PutNode{Node: twin}); err != nil {
			t.Fatal(err)
		}
		if r, err := s.change("a1", "b1", "remove", safety.DutyRequest{DryRun: true}); !errors.Is(err, config.ErrUsage) || !strings.Contains(err.Error(), twin.ID.String()) {
			t.Errorf("by a name that two have: got %+v, %v; want ErrUsage and both IDs", r, err)
		}
		if _, err := s.change("a1", twin.ID.String(), "remove", safety.DutyRequest{DryRun: true}); err != nil {
			t.Errorf("by its ID: %v", err)
		}
	})
}

// operator is the admin on whose behalf tests change the ring.
var operator = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "test"}
