package flow

import (
	"context"
	"sync"
	"time"
)

const (
	// diskSlots is how many reads of the lower classes a disk has at once. One keeps a spinning disk
	// busy, and the second one is ready when it ends.
	diskSlots = 2
	// diskPatience is how long such a read lets the reads of people go first.
	diskPatience = 100 * time.Millisecond
)

// A Disk orders the reads of one disk. The zero value is ready, and it is safe for concurrent use.
type Disk struct {
	mu     sync.Mutex
	slots  chan struct{}
	people int
	calm   chan struct{} // closed when people has become 0
}

// Enter blocks until the work of ctx may read, or ctx ends. Call leave after the read.
func (d *Disk) Enter(ctx context.Context) (leave func(), _ error) {
	if ClassOf(ctx) <= Person {
		d.count(1)
		return func() { d.count(-1) }, nil
	}
	d.mu.Lock()
	if d.slots == nil {
		d.slots = make(chan struct{}, diskSlots)
	}
	slots := d.slots
	d.mu.Unlock()
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	d.mu.Lock()
	calm := d.calm
	d.mu.Unlock()
	if calm != nil {
		sleep(calm, diskPatience)
	}
	return func() { <-slots }, nil
}

// Yield blocks while the work of ctx would have to wait for its turn. It is for a job that reads in
// small steps by itself.
func (d *Disk) Yield(ctx context.Context) error {
	leave, err := d.Enter(ctx)
	if err == nil {
		leave()
	}
	return err
}

func (d *Disk) count(by int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.people == 0 {
		d.calm = make(chan struct{})
	}
	if d.people += by; d.people == 0 {
		close(d.calm)
		d.calm = nil
	}
}
