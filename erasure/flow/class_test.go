package flow

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestWhoReadsMuchMoreThanOthersIsHeavy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Scheduler
		ann, script := s.ForReader(t.Context(), "ann", time.Now), s.ForReader(t.Context(), "script", time.Now)
		Charge(script, 20<<20)
		if ClassOf(script) != Person {
			t.Error("one study makes a lone reader heavy")
		}
		if Charge(ann, 1<<20); ClassOf(ann) != Person || ClassOf(script) != Heavy {
			t.Errorf("classes %d and %d, want ann first", ClassOf(ann), ClassOf(script))
		}
		if time.Sleep(10 * time.Minute); ClassOf(ann) != Person || ClassOf(script) != Person || Daily(script) < 19<<20 {
			t.Error("after a pause, want both equal and the day's bytes remembered")
		}
		for i := range 3 * accountsMax {
			s.ForReader(t.Context(), fmt.Sprint(i), time.Now)
		}
		if len(s.accounts.byName) > accountsMax || Daily(s.ForReader(t.Context(), "script", time.Now)) == 0 {
			t.Errorf("%d accounts, want a bounded number with the heavy ones", len(s.accounts.byName))
		}
	})
}

func TestADiskServesPeopleFirstAndStarvesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d Disk
		waited := func() time.Duration {
			began := time.Now()
			d.Yield(InBackground(t.Context()))
			return time.Since(began)
		}
		leave, _ := d.Enter(t.Context())
		if got := waited(); got != diskPatience {
			t.Errorf("beside a person, background work waited %s", got)
		}
		if leave(); waited() != 0 {
			t.Error("background work waited for an idle disk")
		}
		for range diskSlots {
			d.Enter(InBackground(t.Context()))
		}
		d.Enter(t.Context()) // the bubble fails if this blocks
	})
}
