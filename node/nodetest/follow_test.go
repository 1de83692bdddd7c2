package nodetest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	hl7inbox "osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// parted is a ring of a1, a2 and b1, each with a vote and a small hot cache.
type parted struct {
	*scenario
	a1, a2, b1 *Node
}

func newParted(t *testing.T, seed uint64) parted {
	s := newScenario(t, seed, 1, 2, func(cfg *config.Config) {
		cfg.Journal.HotInstances, cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = 10, 1<<20, 0
		cfg.Seal.Quiet, cfg.Seal.Old, cfg.Seal.Anew = config.Duration(time.Hour), config.Duration(time.Hour), config.Duration(time.Hour)
	})
	p := parted{s, s.node("a1"), s.node("a2"), s.ring.Join("b1", "b")}
	s.ring.Await("three votes", func() bool { return len(p.b1.Node().Member().Voters()) == 3 })
	s.ring.AwaitReady()
	return p
}

func (p parted) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p parted) do(at *Node, commands ...catalog.Command) {
	p.Helper()
	p.must(at.Node().Member().Do(p.Context(), personPrincipal, commands...))
}

func (p parted) recoverAt(n *Node) {
	p.Helper()
	n.Stop()
	_, err := member.Recover(p.Context(), n.Config(), n.Env(), nil)
	p.must(err)
	n.Start()
	p.ring.Await("it leads", n.Node().Member().CaughtUp)
}

// part cuts b1 off and recovers it. Site a goes on with its majority.
func (p parted) part() {
	p.must(p.b1.Node().Member().CatchUp(p.Context()))
	p.ring.Net.Isolate("b1")
	p.recoverAt(p.b1)
	p.ring.Await("site a goes on", func() bool {
		return !p.a1.Node().Member().Topology().Live(p.b1.Node().ID()) && p.a1.Node().Ready() == nil
	})
}

func (p parted) follow(n *Node, epoch uint64) (node.Difference, error) {
	p.Helper()
	n.Stop()
	p.must(member.Follow(p.Context(), n.Config(), n.Env(), epoch))
	return node.CompareWithRing(p.Context(), n.Config(), n.Env())
}

func (p parted) awaitFollowed(nodes ...*Node) {
	p.Helper()
	for _, n := range nodes {
		p.ring.Await(n.Name+" has brought everything in", func() bool { return !n.Node().Member().Following() })
	}
	p.must(p.b1.Node().Member().CatchUp(p.Context()))
}

// study stores and seals a study at a1. Four big instances fill a journal segment.
func (p parted) study(number, small, big int) (all []*object) {
	p.Helper()
	for i := 0; i < small+big; i = len(all) {
		o, err := newObject(p.ring.random(), number, 100*number+i, 0)
		p.must(err)
		if i < small && len(o.data) < bigBytes || i >= small && len(o.data) >= bigBytes && !o.shrinks {
			_, err := p.a1.Node().Archive().Put(p.Context(), ingest.PutRequest{
				Principal: storePrincipal, TransferSyntaxUID: objectSyntax, Body: bytes.NewReader(o.data), Issuer: "NORTH",
			})
			p.must(err)
			all = append(all, o)
		}
	}
	p.must(p.a1.Node().Archive().Sealer().SealNow(p.Context(), all[0].study))
	return all
}

// wantInRing reads objects at b1.
func (p parted) wantInRing(objects []*object) {
	p.Helper()
	a := p.b1.Node().Archive()
	for _, o := range objects {
		var got bytes.Buffer
		for in, err := range verdict.Aside(a.Instances(p.Context(), storePrincipal, query.Selection{SOPInstanceUIDs: []string{o.uid}})) {
			p.must(err)
			open, err := a.Open(p.Context(), storePrincipal, in)
			p.must(err)
			_, err = open.WriteStored(&got)
			p.must(errors.Join(err, open.Close()))
		}
		if !bytes.Equal(got.Bytes(), o.data) {
			p.Errorf("%s is not in the ring", o)
		}
	}
}

func (p parted) wantSaid(got any, want string) {
	p.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		p.Errorf("want %q in: %v", want, got)
	}
}

// oneCall is a listener with one caller.
type oneCall struct {
	net.Listener
	conn net.Conn
}

func (l *oneCall) Accept() (conn net.Conn, err error) {
	if conn, l.conn = l.conn, nil; conn == nil {
		return l.Listener.Accept()
	}
	return conn, nil
}

// tell sends a1 an ADT message and an MPPS message.
func (p parted) tell(id int) (ack string, mpps error) {
	ctx, cancel := context.WithCancel(p.Context())
	defer cancel()
	ours, theirs := net.Pipe()
	defer ours.Close()
	go p.a1.Node().Hospital().Inbox().Serve(ctx, &oneCall{newSilent(), theirs})
	p.must(hl7.WriteFrame(ours, fmt.Appendf(nil, "MSH|^~\\&|RIS|H|||20000101||ADT^A08|%d|P|2.5\rPID|||X%[1]d||NEW^EVA\r", id)))
	answer, err := hl7.ReadFrame(bufio.NewReader(ours), 1<<16)
	p.must(err)
	step, set := new(dicom.Dataset), new(dicom.Dataset)
	step.SetStrings(dicom.StudyInstanceUID, "2.25.9")
	set.SetStrings(dicom.PerformedProcedureStepStatus, "IN PROGRESS")
	set.Set(dicom.Element{Tag: dicom.ScheduledStepAttributesSequence, VR: dicom.SQ, Items: []*dicom.Dataset{step}})
	return string(answer), p.a1.Node().Archive().CreatePerformed(ctx, storePrincipal, fmt.Sprint("2.25.9.", id), set)
}

func TestOldSiteStopsAndFollows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newParted(t, 71), t.Context()
		deletedHere, deletedThere := p.study(1, 1, 0)[0], p.study(2, 1, 0)[0]
		remove := func(o *object) catalog.Command {
			return catalog.Delete{Removal: catalog.Removal{Study: o.study, Instances: []string{o.uid}}, Why: "test", Shown: true}
		}
		p.part()
		p.do(p.b1, remove(deletedThere))
		p.do(p.a1, catalog.PutAE{AE: catalog.AE{Title: storePrincipal.Name, Issuer: "NORTH", Services: catalog.AllServices}})
		_, err := p.a1.Node().Hospital().Senders().Add(ctx, personPrincipal, hl7inbox.Sender{Name: "ris", Application: "RIS"}, nil)
		p.must(err)
		ack, err := p.tell(1)
		p.must(err)
		p.wantSaid(ack, "MSA|AA")
		stored := slices.Concat(p.study(3, 16, 4), p.study(4, 16, 4), p.study(5, 21, 0))
		stored, regretted := stored[:60], stored[60]
		p.do(p.a1, remove(deletedHere), remove(regretted), catalog.Hold{Target: stored[0].study, ID: [16]byte{1}, Body: []byte("court")})
		was, err := p.a1.Node().Catalog().Find(ctx, stored[0].version)
		p.must(err)
		p.ring.Await("the first study has left the journal", func() bool {
			_, held := p.a1.Node().Archive().Store().Journal().Stat(journal.Key(stored[0].version))
			return !held
		})

		const next = "osteon recover --follow 1"
		p.ring.Net.Heal()
		p.ring.Net.Cut("a1", "b1") // so only a2 can tell it
		p.ring.Await("a1 is told", func() bool { return errors.Is(p.a1.Node().Ready(), member.ErrLeftBehind) })
		p.wantSaid(put(p.a1.Node(), 1), next)
		p.wantSaid(p.a1.Node().Member().Do(ctx, personPrincipal, remove(stored[30])), next)
		ack, err = p.tell(2)
		p.wantSaid(ack, "MSA|AR")
		p.wantSaid(err, next)
		p.wantSaid(p.b1.Node().Health().Doctor(ctx), "That node must follow")
		p.ring.Net.Isolate("a1")
		p.a1.PowerCut(0)
		p.a1.Start()
		p.wantSaid(p.a1.Node().Ready(), next)
		p.ring.Net.Heal()

		p.a1.Stop()
		_, err = node.Adopt(ctx, p.a1.Config(), p.a1.Env(), member.JoinRequest{Token: config.Token{Ring: p.b1.Node().Member().Self().Ring}, NodeName: "a1", Site: "a"})
		p.wantSaid(err, "messages that the ring lacks")
		d, err := p.follow(p.a1, 1)
		if err != nil || d.Instances != 60 || len(d.Studies) != 3 || d.HL7 != 1 || d.MPPS != 1 {
			t.Errorf("only here: %+v, %v", d, err)
		}
		for _, want := range []string{"AE " + storePrincipal.Name, "hl7/sender/ris", "hold on study " + stored[0].study, "erasure in study " + deletedHere.study} {
			p.wantSaid(d.Decisions, want)
		}
		p.a1.PowerCut(0)
		p.a1.Start()
		p.awaitFollowed(p.a1)
		p.a2.Stop()
		p.must(member.Follow(ctx, p.a2.Config(), p.a2.Env(), 1))
		p.a2.Start()
		p.ring.Await("a2 keeps the decisions that nobody saw", func() bool {
			s, _ := p.a2.Node().Health().Status(ctx)
			return strings.Contains(fmt.Sprint(s.Concerns), "decisions of this side differ")
		})
		p.wantInRing(stored)
		ring := p.b1.Node().Catalog()
		if now, err := ring.Find(ctx, stored[0].version); err != nil || now.Instance.PatientKey.Issuer != "NORTH" || !now.Instance.ReceivedAt.Equal(was.Instance.ReceivedAt) {
			t.Errorf("arrival: %+v, %v", now.Instance, err)
		}
		_, err = ring.Performed(ctx, "2.25.9.1")
		p.must(err)
		p.ring.Await("the HL7 message is applied", func() bool {
			log, _, _ := p.b1.Node().Hospital().Inbox().Log(ctx, p.b1.Node().Member().System(), hl7inbox.Filter{State: hl7inbox.Applied})
			return len(log) == 1
		})
		p.a1.Stop() // its journal shows the deleted instance again
		p.a1.Start()
		p.ring.Await("the journal is replayed", func() bool { return p.a1.Node().Archive().Backlog().Waiting() == 0 })
		for _, o := range []*object{regretted, deletedThere} {
			if known, _, err := p.a1.Node().Catalog().Has(ctx, o.version); known || err != nil {
				t.Errorf("%s is back: %v", o, err)
			}
		}
	})
}

// The old site has also changed its keys.
func TestRemovedSiteReturns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newParted(t, 72), t.Context()
		stored := p.study(1, 2, 0)
		p.part()
		p.must(p.a1.Node().Keys().BeginEpoch(ctx, personPrincipal))
		p.ring.Await("the old keys are gone", func() bool { return p.a1.Node().Member().Vault().Epochs().Oldest == 2 })
		stored = append(stored, p.study(2, 15, 0)...)
		id := p.a1.Node().ID().String()
		for _, n := range []*Node{p.a1, p.a2} {
			n.Kill()
			_, err := p.change("b1", n.Name, "remove", safety.DutyRequest{Force: true})
			p.must(err)
		}
		p.ring.Net.Heal()
		p.ring.Net.Change("b", "a", func(path *Path) { path.Delay = 400 * time.Millisecond })
		var starts sync.WaitGroup
		for _, n := range []*Node{p.a1, p.a2} {
			starts.Go(func() {
				n.Start()
				p.wantSaid(put(n.Node(), 1), "osteon recover --follow 1")
			})
		}
		starts.Wait()
		p.ring.Net.Heal()
		p.a2.Stop()
		_, err := p.follow(p.a1, 11) // a typing error can be corrected
		p.wantSaid(err, "no node of ring epoch 11")
		_, err = p.follow(p.a1, 1)
		p.wantSaid(err, "osteon node uncordon "+id)
		_, err = p.change("b1", id, "uncordon", safety.DutyRequest{})
		p.must(err)
		p.a1.Start()
		p.awaitFollowed(p.a1)
		p.wantInRing(stored)
	})
}

func TestWhoEndsATenure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newParted(t, 73), t.Context()
		p.part()
		_, err := p.change("a1", "b1", "revoke", safety.DutyRequest{Force: true})
		p.must(err)
		p.must(p.a2.Node().Member().CatchUpTopology(ctx))
		time.Sleep(time.Second) // virtual
		p.a1.PowerCut(0)        // its catalog forgets the revocation
		p.ring.Net.Heal()
		p.a1.Start()
		p.ring.Await("the revoked node shows its epoch", func() bool { return p.a1.Node().Member().Link().SeenRingEpoch() == 1 })
		p.must(p.a1.Node().Member().LeftBehind())

		p.ring.Net.Isolate("b1")
		p.ring.Await("a1 is back", p.a1.Node().Member().CaughtUp)
		_, err = p.change("a1", "b1", "uncordon", safety.DutyRequest{})
		p.must(err)
		_, err = p.follow(p.a2, 11) // a typing error
		p.wantSaid(err, "no node of ring epoch 11")
		p.must(p.a1.Node().Member().LeftBehind())

		p.recoverAt(p.a1) // to the same epoch as b1
		p.ring.Net.Heal()
		for _, n := range []*Node{p.a1, p.b1} {
			p.ring.Await("both sides stop", func() bool { return strings.Contains(fmt.Sprint(n.Node().Ready()), "two sides") })
		}
		p.recoverAt(p.b1)
		_, err = p.follow(p.a1, 2)
		p.must(err)
		p.a1.Start()
		p.ring.AwaitReady()
	})
}

// Packs need two shards. The old side reseals some, and moves a shard of another.
func TestFollowersBringResealedAndMovedPacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, ctx := newParted(t, 74), t.Context()
		p.do(p.a1, setting.Survive.Put(place.SurviveNode), setting.RepairPaused.Put(true))
		stored := p.study(1, 1, 0)
		var resealed [][]*object
		for i := range 6 { // so that b1 has the end of some pack, which is enough to open it
			resealed = append(resealed, p.study(2+i, 2, 1))
		}
		a3 := p.ring.Join("a3", "a")
		p.ring.AwaitReady()
		p.part()
		_, err := p.change("a1", "b1", "remove", safety.DutyRequest{Force: true})
		p.must(err)
		for _, study := range resealed {
			p.do(p.a1, catalog.Delete{Removal: catalog.Removal{Study: study[0].study, Instances: []string{study[2].uid}}, Why: "test", Shown: true})
			if n, err := p.a1.Node().Archive().Sealer().Reseal(ctx, study[0].study); n != 1 || err != nil {
				t.Fatalf("resealed %d packs: %v", n, err)
			}
			stored = append(stored, study[:2]...)
		}
		moved, self := packOf(t, p.a1.Node(), stored[0].study), a3.Node().Member().Self()
		at := slices.IndexFunc(moved.Placement, func(s place.Slot) bool { return s.Node == p.a2.Node().ID() })
		p.must(a3.Node().Archive().Store().Rebuild(ctx, erasure.RebuildSpec{Pack: retrieve.ShardsOf(&moved.Pack), Index: at, Root: moved.Roots[at], Generation: moved.Generation + 1}))
		p.do(a3, catalog.Relocate{Pack: moved.ID, Encode: moved.Encode, Generation: moved.Generation, Moves: []catalog.ShardMove{
			{Index: at, To: place.Slot{Node: self.Node, Disk: self.Disk, Site: self.Site}},
		}})
		p.ring.Await("the replaced shards are gone", func() bool {
			encodes, err := p.a1.Node().Catalog().Encodes(ctx)
			return err == nil && len(encodes) == 0
		})
		for _, n := range []*Node{p.a1, p.a2, a3} {
			n.Kill()
		}
		p.ring.Net.Heal()

		_, err = p.follow(a3, 1)
		p.must(err)
		a3.Start()
		p.ring.Await("a3 waits for the others", func() bool {
			s, _ := a3.Node().Health().Status(ctx)
			return strings.Contains(fmt.Sprint(s.Concerns), "6 packs wait")
		})
		p.must(p.b1.Node().Member().CatchUp(ctx))
		p.wantInRing(stored[:1])
		a3.Node().Archive().Scrubber().CompareSoon()
		time.Sleep(30 * time.Second) // virtual; a quarantine would come now
		_, err = p.follow(p.a1, 1)
		p.must(err)
		p.a1.Start()
		p.awaitFollowed(p.a1, a3)
		p.wantInRing(stored)
	})
}
