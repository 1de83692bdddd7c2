package dicomsvc

import (
	"context"
	"errors"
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
		s := sealer{running: map[string]bool{}, backlog: tc.waiting * costOf(tc.study)}
		for s.mayStart() {
			tc.study.Study += "1"
			s.begin(tc.study)
		}
		if len(s.running) != tc.want {
			t.Errorf("%s: %d at once, want %d", tc.name, len(s.running), tc.want)
		}
	}
}
