package offsite

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/local"
)

// readRound stands in for list. Each pack has one shard, and it returns the packs read.
func readRound(s *search, last uint32, waits func(*block) bool) (packs int) {
	for _, b := range s.plan(last, time.Time{}, busyBlocksMax) {
		n := int(b.end(last) - b.upTo)
		packs, b.shards, b.upTo = packs+n, b.shards+n, b.end(last)
		if waits(b) {
			b.waiting++
		}
	}
	return packs
}

func TestOneNewPackCostsOneRow(t *testing.T) {
	none := func(*block) bool { return false }
	for _, last := range []uint32{0, 10, blockPacks - 1, blockPacks, 1_000_000} {
		var s search
		for since := 0; since == 0; _, since = s.sum() {
			readRound(&s, last, none)
		}
		if got := readRound(&s, last+1, none); got != 1 {
			t.Errorf("%d packs: read %d for one more", last, got)
		}
	}
}

// Repair runs all the time, and every third block has a shard that cannot be copied.
func TestRoundsAreBoundedAndReachEveryPack(t *testing.T) {
	for seed := range uint64(8) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var s search
		last := rng.Uint32N(800 * blockPacks)
		for range 100 {
			added := rng.Uint32N(blockPacks)
			last, s.outdated = last+added, s.round+1
			got := readRound(&s, last, func(b *block) bool { return b.from%3 == 0 })
			if got > int(added)+(busyBlocksMax+staleBlocksMax)*blockPacks {
				t.Fatalf("seed %d: a round read %d packs", seed, got)
			}
		}
		if all, since := s.sum(); all.shards != int(last) || since < 50 {
			t.Errorf("seed %d: counted %d of %d packs, all since round %d", seed, all.shards, last, since)
		}
	}
}

func TestListingOfALargeCopyOutlastsARestart(t *testing.T) {
	db, err := local.Open(local.Config{FS: vfs.NewMem(), Dir: "local"})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	now := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	c := &Copier{cfg: Config{Local: db, Now: func() time.Time { return now }}, policy: Policy{Keep: 80 * time.Hour}}
	due := now.Add(time.Hour)
	if err := c.saveDue(dueCheck, "m", copyLarge, due); err != nil || !c.loadDue(dueCheck, "m").Equal(due) {
		t.Fatalf("the time is not kept: %v", err)
	}
	if stored, _ := db.Get(dueCheck); string(stored) != "1 m 80h0m0s false 2026-01-02T01:00:00Z" {
		t.Errorf("the format has changed: %s", stored)
	}
	if !c.loadDue(dueCheck, "another").IsZero() {
		t.Error("the time holds for another copy")
	}
	if now = now.Add(-24 * time.Hour); !c.loadDue(dueCheck, "m").IsZero() {
		t.Error("the time holds after the clock was set back")
	}
}

func TestFiveMillionPacksAreCountedWithinAnHour(t *testing.T) {
	var s search
	for _, cause := range []string{"a start", "a repair"} {
		for range time.Hour / copyLook {
			readRound(&s, 5_000_000, func(*block) bool { return false })
		}
		if all, since := s.sum(); all.shards != 5_000_000 || since < max(1, s.outdated) {
			t.Errorf("after %s: counted %d packs, all since round %d", cause, all.shards, since)
		}
		s.outdated = s.round + 1
	}
}
