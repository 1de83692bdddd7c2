package load

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// While senders send, sealing leaves them most of the machine; without them, or when it is urgent or too
// much has gathered, it waits for nothing.
func TestSealingYieldsToSenders(t *testing.T) {
	const mega = 1 << 20
	for _, tc := range []struct {
		name        string
		arriving    int64 // bytes in every 10 ms
		set         func(*SealPace)
		seals       int64
		least, most time.Duration
	}{
		{"nobody sends", 0, nil, 1 << 30, 0, 2 * sealIdle},
		{"100 MiB/s arrive", mega, nil, 205 * mega, 9 * time.Second, 11 * time.Second},
		{"a thin line", mega / 100, nil, 81 * mega, 9 * time.Second, 11 * time.Second},
		{"senders send to others only", 0, func(p *SealPace) { p.SetBusy(true) }, 81 * mega, 9 * time.Second, 11 * time.Second},
		{"somebody waits for it", mega, func(p *SealPace) { p.Hurry() }, 1 << 30, 0, 0},
		{"far behind", mega, func(p *SealPace) { p.SetBehind(true) }, 1 << 30, 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := new(Meter).SealPace(time.Now)
				if tc.set != nil {
					tc.set(p)
				}
				ctx, cancel := context.WithCancel(t.Context())
				var senders sync.WaitGroup
				defer senders.Wait()
				defer cancel()
				senders.Go(func() {
					for ctx.Err() == nil {
						p.meter.arrived.Add(tc.arriving)
						time.Sleep(10 * time.Millisecond)
					}
				})
				synctest.Wait()
				began := time.Now()
				for range tc.seals / (256 << 10) {
					if err := p.Wait(ctx, 256<<10); err != nil {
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
		p := new(Meter).SealPace(time.Now)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		p.meter.arrived.Add(1)
		p.granted(1 << 30)
		if err := p.Wait(ctx, 1<<30); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("wait says %v", err)
		}
	})
}

// Who asks for much at a time is not overtaken for ever by one who asks for little.
func TestSealersShareThePace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(Meter).SealPace(time.Now)
		p.SetBusy(true)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		var little sync.WaitGroup
		defer little.Wait()
		defer cancel()
		little.Go(func() {
			for p.Wait(ctx, 32<<10) == nil {
				time.Sleep(time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		if err := p.Wait(ctx, 1<<20); err != nil {
			t.Error(err)
		}
	})
}
