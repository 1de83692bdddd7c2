package offsite

import (
	"testing"
	"time"
)

// A node with a right clock follows the others if they all start with a wrong one.
func TestALockCountsFromTheMachinesClock(t *testing.T) {
	machine := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	c := &Copier{policy: Policy{Lock: true, Keep: time.Hour, LockFrom: func() time.Time { return machine }}}
	if got := c.lockedUntil(machine.AddDate(0, 5, 0)); !got.Equal(machine.Add(time.Hour)) {
		t.Errorf("locked until %s, want an hour after %s", got, machine)
	}
}
