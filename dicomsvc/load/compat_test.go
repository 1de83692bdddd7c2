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
		{"nobody sends", 0, nil, 1 << 30, 0, 0},
		{"100 MiB/s arrive", mega, nil, 205 * mega, 9 * time.Second, 11 * time.Second},
		{"a thin line", mega / 100, nil, 81 * mega, 9 * time.Second, 11 * time.Second},
		{"senders send to others only", 0, func(p *SealPace) { p.SetBusy(true) }, 81 * mega, 9 * time.Second, 11 * time.Second},
		{"somebody waits for it", mega, func(p *SealPace) { p.Hurry() }, 1 << 30, 0, 0},
		{"far behind", mega, func(p *SealPace) { p.SetBehind(true) }, 1 << 30, 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := new(Meter)
				p := m.SealPace(time.Now)
				if tc.set != nil {
					tc.set(p)
				}
				ctx, cancel := context.WithCancel(t.Context())
				var senders sync.WaitGroup
				defer senders.Wait()
				defer cancel()
				senders.Go(func() {
					for ctx.Err() == nil {
						m.Arrive(int(tc.arriving))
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
		m := new(Meter)
		p := m.SealPace(time.Now)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		m.Arrive(1)
		_ = p.Wait(ctx, 1<<30)
		if err := p.Wait(ctx, 1<<30); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("wait says %v", err)
		}
	})
}

// Who asks for much at a time is not overtaken for ever by one who asks for little.
func TestSealersShareThePace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(Meter)
		p := m.SealPace(time.Now)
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

func TestOptionalWorkPausesWhileSendersSend(t *testing.T) {
	const steps, step = 10, 10 * time.Millisecond
	for name, tc := range map[string]struct {
		arriving       int64
		set            func(*SealPace)
		budget, pauses time.Duration
	}{
		"nobody sends":           {0, func(*SealPace) {}, time.Hour, 0},
		"senders send":           {1, func(*SealPace) {}, time.Hour, yieldRest * steps * step},
		"senders send to others": {0, func(p *SealPace) { p.SetBusy(true) }, time.Hour, yieldRest * steps * step},
		"the budget ends":        {1, func(*SealPace) {}, time.Second / 2, time.Second / 2},
		"far behind":             {1, func(p *SealPace) { p.SetBehind(true) }, time.Hour, 0},
		"a caller waits":         {1, func(p *SealPace) { p.Hurry() }, time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := new(Meter)
				p := m.SealPace(time.Now)
				tc.set(p)
				began, yield := time.Now(), p.Yield(tc.budget)
				for range steps {
					time.Sleep(step)
					m.Arrive(int(tc.arriving))
					if err := yield(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				if got := time.Since(began) - steps*step; got != tc.pauses {
					t.Errorf("it paused for %s, want %s", got, tc.pauses)
				}
			})
		})
	}
}

func TestLaterPausesMakeUpForALongStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(Meter)
		p := m.SealPace(time.Now)
		p.SetBusy(true)
		yield, total := p.Yield(time.Hour), time.Duration(0)
		time.Sleep(time.Second / 2)
		for range 20 {
			began := time.Now()
			if err := yield(t.Context()); err != nil || time.Since(began) > yieldPauseMax {
				t.Fatalf("a pause took %s: %v", time.Since(began), err)
			}
			total += time.Since(began)
		}
		if want := yieldRest * time.Second / 2; total != want {
			t.Errorf("it paused for %s, want %s", total, want)
		}
	})
}
