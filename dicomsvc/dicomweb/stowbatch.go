package dicomweb

import (
	"io"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/refusal"
)

// batch is a store request of many objects. An object is read to its end before the next is, but nobody waits for its syncs and its second site meanwhile:
// else each would cost the sender a round trip between sites. It belongs to the request's goroutine.
type batch struct {
	stored
	server  *Server
	request *request
	flying  []*flight // oldest first
	some    bool      // an object was stored
}

// flight is one object of a batch on its way into the archive. What became of it is good once done is closed.
type flight struct {
	before     []*flight     // under way when it began
	known      chan struct{} // closed when class and uid are set; never for an object that has none
	class, uid string
	read       chan struct{} // closed at the end of its part, which is not touched any more then
	done       chan struct{}
	part       sawError
	ended      bool
	outcome    outcome
	err        error
	panicked   *relayed
}

// Read reads the part.
func (f *flight) Read(p []byte) (int, error) {
	if f.ended {
		return 0, io.EOF
	}
	n, err := f.part.Read(p)
	if f.ended = err == io.EOF; f.ended {
		close(f.read)
	}
	return n, err
}

// identified waits for the objects before f with which the order counts: of two under one UID the first is served, and a rejection note is about others.
func (f *flight) identified(class, uid string) {
	f.class, f.uid = class, uid
	close(f.known)
	for _, other := range f.before {
		select {
		case <-other.known:
			if other.uid == uid || backlog.ConcernsOthers(other.class) || backlog.ConcernsOthers(class) {
				<-other.done
			}
		case <-other.done:
		}
	}
}

// take stores the object of a part, and returns when the next part may be read.
func (b *batch) take(p *part) {
	b.settle(overlapMax - 1)
	f := &flight{before: slices.Clone(b.flying), known: make(chan struct{}), read: make(chan struct{}), done: make(chan struct{}), part: sawError{r: p}}
	b.flying = append(b.flying, f)
	overlaps := b.some && b.server.overlapping.TryAcquire(1)
	go func() { // ends with the request's context at the latest; settle waits for it
		defer close(f.done)
		defer func() {
			if v := recover(); v != nil {
				f.panicked = &relayed{v, refusal.Stack()}
			}
		}()
		if overlaps {
			defer b.server.overlapping.Release(1)
		}
		f.outcome, f.err = b.server.put(b.request, f, f.identified)
	}()
	if overlaps {
		select {
		case <-f.read:
			return
		case <-f.done:
		}
	}
	b.settle(0)
}

// skip notes a part that holds no object.
func (b *batch) skip(o outcome) {
	b.settle(0)
	b.add(o)
}

// settle waits for the oldest objects, and notes what became of them, until no more than left are under way.
func (b *batch) settle(left int) {
	for len(b.flying) > left {
		f := b.flying[0]
		b.flying = b.flying[1:]
		<-f.done
		f.before = nil // or it would keep the whole request in memory
		if f.panicked != nil {
			b.settle(0)
			panic(f.panicked) // in the request's goroutine, where it ends the request and nothing else
		}
		if f.part.err == nil || f.outcome.instanceUID != "" {
			b.add(f.outcome)
		}
		b.some = b.some || !f.outcome.failed
		switch {
		case f.part.err != nil: // the rest of this part and all behind it are lost; it was not stored
			b.broken = f.part.err
		case exhausted(f.err) && !b.some:
			b.refused = f.err
		}
	}
}
