package backlog

import (
	"math"
	"time"

	"osteon/raft/catalog"
)

// A Probe lets tests of a whole archive put a queue into states that would otherwise take a race or
// thousands of instances. The product does not use it.
type Probe struct{ Queue *Queue }

// SetWaiting makes a version wait although the catalog has it, or ends that wait.
func (p Probe) SetWaiting(v catalog.VersionID, waits bool) {
	s := &p.Queue.pending
	if !waits {
		s.done([]catalog.VersionID{v}, math.MaxUint64)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enter(&catalog.Instance{Version: v}, p.Queue.cfg.Now().Add(time.Hour))
}

// FallBehind makes the queue too long for senders to pass HoldBack freely, for good.
func (p Probe) FallBehind() {
	s := &p.Queue.pending
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range pendingBehind + 1 {
		s.entries[catalog.VersionID{byte(i), byte(i >> 8)}] = &pendingItem{}
	}
}

// KeepInMemory sets how many items wait in memory.
func (p Probe) KeepInMemory(items int) {
	s := &p.Queue.pending
	s.mu.Lock()
	defer s.mu.Unlock()
	s.itemsMax = items
	s.refill()
}

// ReadAtMost sets how many waiting items one read may go through.
func (p Probe) ReadAtMost(items int) {
	s := &p.Queue.pending
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readMax = items
}

// MessagesWaiting returns the number of messages that the catalog has not decided on.
func (p Probe) MessagesWaiting() int {
	s := &p.Queue.messages
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting)
}
