package dicomsvc_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// While a scanner sends, the ring hears of what arrives in batches: each entry costs every node two syncs of its disk.
func TestOffersGatherWhileInstancesArrive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSolo(t)
		s.quorum.takes = 5 * time.Millisecond
		began, before := time.Now(), s.cat.Applied()
		stored := 0
		for ; time.Since(began) < time.Second; stored++ {
			s.put(object(t, "1.2.3", "1.2.3.1", fmt.Sprintf("1.2.3.1.%d", stored+1), 1000, "P1"))
			time.Sleep(2 * time.Millisecond)
		}
		eventually(t, "the catalog has all", func() bool { return s.count(catalog.LevelImage) == stored && s.archive.Backlog().Waiting() == 0 })
		most := uint64(time.Since(began)/backlog.OfferEvery) + 1
		if entries := s.cat.Applied() - before; entries > most {
			t.Errorf("%d entries for %d instances in %v, want at most %d", entries, stored, time.Since(began), most)
		}
	})
}

// One entry adds the image, one begins the seal and marks the study as stable, and one ends the seal.
func TestALoneImageTakesThreeEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSolo(t)
		s.close()
		s.seal.Quiet = 5 * time.Second
		s.open()
		time.Sleep(time.Minute + 300*time.Millisecond) // between two ticks of the node's jobs
		before := s.cat.Applied()
		s.put(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"))
		time.Sleep(10 * time.Second)
		study, err1 := s.cat.Study(t.Context(), "1.2.3")
		restless, err2 := s.cat.Restless(t.Context())
		if err1 != nil || err2 != nil || study.Unsealed != 0 || len(restless) != 0 {
			t.Fatalf("%d images are unsealed, and %d studies not stable: %v, %v", study.Unsealed, len(restless), err1, err2)
		}
		if entries := s.cat.Applied() - before; entries != 3 {
			t.Errorf("the image took %d entries, want 3", entries)
		}
	})
}

func TestPutWaitsForACatalogThatIsBehind(t *testing.T) {
	t.Parallel()
	s, stored := newSolo(t), 0
	heldBack := func() bool {
		stored++
		s.put(object(t, "1.2.3", "1.2.3.1", fmt.Sprint("1.2.3.1.", stored), 1000, "P1"))
		return s.archive.Stats().HeldBack.Load() > 0
	}
	if heldBack() {
		t.Fatal("held back although nothing waits")
	}
	s.archive.Probe().FallBehind()
	eventually(t, "a sender is held back", heldBack)
}

// An instance that both of its holders at one site offer stays spooled.
func TestSecondHolderDoesNotClearSpooled(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "a", "b"}, nil)
	c.nodes[2].shut()
	if r := c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")); !r.Spooled {
		t.Fatal("not spooled although the other site is down")
	}
	c.settled() // the second holder too: after it would have offered
	l, err := c.nodes[0].located("1.2.3.1.1")
	if err != nil || !l.Spooled || len(l.Holders) != 2 {
		t.Errorf("spooled %v at %d holders, %v; want spooled at 2", l.Spooled, len(l.Holders), err)
	}
	c.nodes[0].shut()
	c.nodes[0].start()
	c.settled()
	if l, err := c.nodes[1].located("1.2.3.1.1"); err != nil || !l.Spooled {
		t.Errorf("after a restart: spooled %v, %v", l.Spooled, err)
	}
}

// A node whose offer went through late, since it was cut off meanwhile, brings what it has alone to another site before it offers that.
func TestSpooledWaitsBehindALateOffer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, []string{"a", "a", "b"}, nil)
		alone := c.nodes[0]
		c.slow.Store(int64(time.Second))
		alone.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"))
		c.separate(c.nodes[2], true)
		if r := alone.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.2", 1000, "P1")); !r.Spooled {
			t.Fatal("not spooled although the other site is away")
		}
		c.nodes[1].shut() // or it would offer it too
		eventually(t, "the first offer went through", func() bool { _, err := alone.located("1.2.3.1.1"); return err == nil })
		c.slow.Store(0)
		for until := time.Now().Add(time.Second); time.Now().Before(until); time.Sleep(10 * time.Millisecond) {
			if l, err := alone.located("1.2.3.1.2"); err == nil {
				t.Fatalf("listed at %d holders, spooled %t, before another site had it", len(l.Holders), l.Spooled)
			}
		}
		c.separate(c.nodes[2], false)
		eventually(t, "it is listed", func() bool { l, err := alone.located("1.2.3.1.2"); return err == nil && !l.Spooled })
	})
}

// A holder that was down when the other one offered names itself when it is back.
func TestReturnedHolderIsListed(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, nil)
	c.setQuorum(false)
	c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"))
	c.nodes[0].shut()
	c.setQuorum(true)
	var l, err = c.nodes[1].located("1.2.3.1.1")
	eventually(t, "the other holder offered it", func() bool {
		l, err = c.nodes[1].located("1.2.3.1.1")
		return err == nil
	})
	if len(l.Holders) != 2 || l.Spooled {
		t.Fatalf("%d holders, spooled %t: want the one that is up, and another site to which it brought a copy before", len(l.Holders), l.Spooled)
	}
	c.nodes[0].start()
	eventually(t, "all three holders are listed", func() bool {
		l, err = c.nodes[1].located("1.2.3.1.1")
		return err == nil && len(l.Holders) == 3 && !l.Spooled
	})
}

// Of different contents under one UID that arrive at once, one sender hears that its is served.
func TestOutcomesOfConcurrentPuts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a"}, nil)
	const senders = 8
	var wg sync.WaitGroup
	outcomes := make([]ingest.Outcome, senders)
	bodies := make([][]byte, senders)
	for i := range bodies {
		bodies[i] = object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
	}
	for i := range outcomes {
		wg.Add(1)
		go func() {
			defer wg.Done()
			r, err := c.nodes[0].put(bodies[i])
			if err != nil {
				t.Error(err)
			}
			outcomes[i] = r.Outcome
		}()
	}
	wg.Wait()
	served := 0
	for i, o := range outcomes {
		switch o {
		case ingest.OutcomeStored:
			served++
			c.settled()
			if got, err := c.nodes[0].fetch("1.2.3.1.1"); err != nil || string(got) != string(bodies[i]) {
				t.Errorf("sender %d was told that its version is served, %v", i, err)
			}
		case ingest.OutcomeFurtherVersion:
		default:
			t.Errorf("sender %d: outcome %d", i, o)
		}
	}
	if served != 1 {
		t.Errorf("%d senders were told that theirs is served, want 1", served)
	}
}

// Identical content sent at once and again is one version, whichever node takes it.
func TestIdenticalPuts(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b"}, nil)
	b := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1")
	if r := c.nodes[0].mustPut(b); r.Outcome != ingest.OutcomeStored {
		t.Errorf("first: outcome %d", r.Outcome)
	}
	if r := c.nodes[0].mustPut(b); r.Outcome != ingest.OutcomeIdentical {
		t.Errorf("again, perhaps before it is applied: outcome %d", r.Outcome)
	}
	c.settled()
	if r := c.nodes[1].mustPut(b); r.Outcome != ingest.OutcomeIdentical {
		t.Errorf("at the other node: outcome %d", r.Outcome)
	}
	c.settled()
	n := 0
	for _, err := range c.nodes[1].archive.Backlog().Versions(context.Background(), "1.2.3") {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	if n != 1 {
		t.Errorf("%d versions, want 1", n)
	}
}

// A large ring gathers its batches for longer, but not while a sender waits for the catalog.
func TestALargeRingDoesNotSlowACataloguedSender(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, strings.Split("aabbcc", ""), func(d *dicomsvc.Config, _ *erasure.Config) {
			d.Directory = knows(catalog.AE{Title: "SURE", Ack: catalog.AckCatalogued})
		})
		const count = 8
		began := time.Now()
		for i := range count {
			body := bytes.NewReader(object(t, "1.2.3", "1.2.3.1", fmt.Sprint("1.2.3.1.", i), 100, "P1"))
			_, err := c.nodes[0].archive.Put(t.Context(), ingest.PutRequest{
				Principal: aePrincipal("SURE", "OSTEON"), TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: body,
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > (count+1)*backlog.OfferEvery {
			t.Errorf("%d stores took %v of virtual time, want %v each", count, took, backlog.OfferEvery)
		}
	})
}
