package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/raft/catalog"
)

// While senders send, sealing leaves them most of the machine; without them, or when it is urgent or too
// much has gathered, it waits for nothing.
func TestSealingYieldsToSenders(t *testing.T) {
	const mega = 1 << 20
	for _, tc := range []struct {
		name        string
		arriving    int64 // bytes in every 10 ms
		set         func(*sealPace)
		seals       int64
		least, most time.Duration
	}{
		{"nobody sends", 0, nil, 1 << 30, 0, 2 * sealIdle},
		{"100 MiB/s arrive", mega, nil, 205 * mega, 9 * time.Second, 11 * time.Second},
		{"a thin line", mega / 100, nil, 81 * mega, 9 * time.Second, 11 * time.Second},
		{"senders send to others only", 0, func(p *sealPace) { p.busy.Store(true) }, 81 * mega, 9 * time.Second, 11 * time.Second},
		{"somebody waits for it", mega, func(p *sealPace) { p.urgent.Add(1) }, 1 << 30, 0, 0},
		{"far behind", mega, func(p *sealPace) { p.behind.Store(true) }, 1 << 30, 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &sealPace{now: time.Now}
				if tc.set != nil {
					tc.set(p)
				}
				ctx, cancel := context.WithCancel(t.Context())
				var senders sync.WaitGroup
				defer senders.Wait()
				defer cancel()
				senders.Go(func() {
					for ctx.Err() == nil {
						p.arrived.Add(tc.arriving)
						time.Sleep(10 * time.Millisecond)
					}
				})
				synctest.Wait()
				began := time.Now()
				for range tc.seals / (256 << 10) {
					if err := p.wait(ctx, 256<<10); err != nil {
						t.Fatal(err)
					}
				}
				if took := time.Since(began); took < tc.least || took > tc.most {
					t.Errorf("%d MiB took %s, want %s to %s", tc.seals/mega, took, tc.least, tc.most)
				}
			})
		})
	}
}

func TestSealingThatWaitsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &sealPace{now: time.Now}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		p.arrived.Add(1)
		p.granted(1 << 30)
		if err := p.wait(ctx, 1<<30); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("wait says %v", err)
		}
	})
}

// A thousand reports are few bytes and much work: they are sealed side by side, as large studies are, and more of them.
func TestSmallStudiesAreSealedSideBySide(t *testing.T) {
	for _, tc := range []struct {
		name    string
		study   catalog.StudyDue
		waiting int64
		want    int
	}{
		{"a few reports", catalog.StudyDue{Unsealed: 1, UnsealedBytes: 10 << 10}, 20, 1},
		{"a thousand reports", catalog.StudyDue{Unsealed: 1, UnsealedBytes: 10 << 10}, 1000, sealSeats},
		{"ten CT studies", catalog.StudyDue{Unsealed: 200, UnsealedBytes: 100 << 20}, 10, sealAtOnceMax},
	} {
		s := sealer{running: map[string]int64{}, backlog: tc.waiting * costOf(tc.study)}
		for s.mayStart() {
			tc.study.Study += "1"
			s.begin(tc.study)
		}
		if len(s.running) != tc.want {
			t.Errorf("%s: %d at once, want %d", tc.name, len(s.running), tc.want)
		}
	}
}

// Under a load that lasts there is always a backlog, and no study may stay at its end.
func TestWhoWaitsLongestIsSealedFirst(t *testing.T) {
	now := time.Now()
	var unsealed []catalog.StudyDue
	for i, age := range []time.Duration{2, 3, 1, 9} { // in the order of UIDs, as the catalog lists them
		at := now.Add(-age * time.Hour)
		unsealed = append(unsealed, catalog.StudyDue{Study: fmt.Sprint(i), First: at, Last: at})
	}
	committed := func(study string, _ time.Time) bool { return study == "2" }
	order := ""
	for _, d := range (sealWatch{}).due(unsealed, now, SealPolicy{Quiet: time.Minute, Old: time.Hour, Bytes: 1 << 30}, committed) {
		order += d.Study
	}
	if order != "2310" {
		t.Errorf("sealed in the order %s, want 2310: what a commitment waits for, then the oldest", order)
	}
}

// Who asks for much at a time is not overtaken for ever by one who asks for little.
func TestSealersShareThePace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &sealPace{now: time.Now}
		p.busy.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		var little sync.WaitGroup
		defer little.Wait()
		defer cancel()
		little.Go(func() {
			for p.wait(ctx, 32<<10) == nil {
				time.Sleep(time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		if err := p.wait(ctx, sealPackCost); err != nil {
			t.Error(err)
		}
	})
}
