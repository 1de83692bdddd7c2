package repair

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

// patrolAt returns a Scrubber over nothing whose clock stands at now.
func patrolAt(now *time.Time, db *local.DB) *Scrubber {
	return NewScrubber(ScrubberConfig{
		HasCopy: func() bool { return false },
		Ring:    cluster.New(cluster.Config{}), Meter: new(load.Meter), Local: db, Now: func() time.Time { return *now },
	})
}

// Parts fall due one after the other over the round; a restart goes on where the scrubber was.
func TestRoundIsSpreadAndResumed(t *testing.T) {
	db, err := local.Open(local.Config{FS: vfs.NewMem(), Dir: "local"})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	start := time.Date(2026, 12, 18, 0, 0, 0, 0, time.UTC)
	now := start
	p := patrolAt(&now, db)
	every := p.cfg.Policy.Every
	for part := range 100 {
		got, at := p.next()
		if want := start.Add(every / patrolParts * time.Duration(part)); got != part || at.Sub(want).Abs() > time.Millisecond {
			t.Fatalf("part %d at %v is next, want %d at %v", got, at, part, want)
		}
		now = at
		if err := p.passed(part, p.cursor.Round); err != nil {
			t.Fatal(err)
		}
	}
	p.cursor.Pack = place.PackID{100, 7}
	if err := p.save(); err != nil {
		t.Fatal(err)
	}

	p = patrolAt(&now, db)
	if part, _ := p.next(); part != 100 || p.cursor.Pack != (place.PackID{100, 7}) || p.cursor.Round != 1 {
		t.Errorf("after a restart: part %d, %+v", part, p.cursor)
	}
	if oldest := p.OldestRead(); !oldest.Equal(start) {
		t.Errorf("oldest: %v, want %v", oldest, start)
	}
	now = start.Add(every / 2)
	for part := 100; part < patrolParts; part++ {
		if err := p.passed(part, p.cursor.Round); err != nil {
			t.Fatal(err)
		}
	}
	if _, at := p.next(); at.Sub(start.Add(every)).Abs() > time.Millisecond {
		t.Errorf("the next round begins at %v, want %v after the first", at, every)
	}
	now = start.Add(every + time.Second)
	if part, at := p.next(); part != 0 || at.After(now) || p.cursor.Round != 2 {
		t.Errorf("part %d at %v in round %d, want the second round", part, at, p.cursor.Round)
	}

	// Damage that was open when the node ended is looked for at once.
	p.NoteDamage(place.PackID{1}, 0)
	if err := p.saveOpen(); err != nil {
		t.Fatal(err)
	}
	p = patrolAt(&now, db)
	if part, at := p.next(); !p.hurry || part != 0 || at.After(now.Add(time.Millisecond)) {
		t.Errorf("after a restart with damage: part %d at %v, without a pause: %t", part, at, p.hurry)
	}
}

// A clock that was ahead does not put the scrubber off.
func TestRoundAfterClockWasAhead(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	p := patrolAt(&now, nil)
	now = now.AddDate(-3, 0, 0)
	if part, at := p.next(); part != 0 || at.After(now.Add(time.Millisecond)) {
		t.Errorf("part %d at %v, want the first now", part, at)
	}
	if p.OldestRead().After(now) {
		t.Errorf("read in the future: %v", p.OldestRead())
	}
}

// A round that is asked for while a part is read reads all of that part again.
func TestNewRoundForgetsThePartUnderWay(t *testing.T) {
	now := time.Date(2026, 12, 18, 0, 0, 0, 0, time.UTC)
	p := patrolAt(&now, nil)
	part, _ := p.next()
	before := p.cursor.Round
	now = now.Add(time.Minute)
	p.ScrubNow()
	if err := p.readPacks(t.Context(), []*catalog.Pack{{ID: place.PackID{byte(part), 9}}}, before); !errors.Is(err, errNewRound) || !p.cursor.Pack.IsZero() {
		t.Errorf("a pack read for the round before: %v, the new one begins behind %v", err, p.cursor.Pack)
	}
	if err := p.passed(part, before); !errors.Is(err, errNewRound) {
		t.Errorf("a part read for the round before: %v", err)
	}
	if next, _ := p.next(); next != part {
		t.Errorf("part %d is next, want %d again", next, part)
	}
}
