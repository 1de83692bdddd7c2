package flow

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"osteon/raft/link"
)

const (
	opData, opAck = 1, 2
	headBytes     = 7
	// ackWriteMax bounds the wait for a peer that does not take an acknowledgement.
	ackWriteMax = 30 * time.Second
	// flightsMax bounds the frames of a stream that are not acknowledged.
	flightsMax = 1024
)

var errClosed = fmt.Errorf("stream %w", link.ErrClosed)

// A stream is one end of a paced stream. One goroutine reads the heads of the peer's frames. It
// leaves each payload to Read, so that no byte is copied.
type stream struct {
	inner link.Stream
	s     *Scheduler
	now   func() time.Time
	route *route // nil if the peer is at this site

	rank         atomic.Pointer[Rank] // nil at the side that did not open the stream
	told, active atomic.Uint32        // the class and the active classes of the peer's last frame
	readBy       atomic.Pointer[time.Time]
	writeWithin  atomic.Int64 // a time.Duration, or 0 for no deadline
	hasData      atomic.Bool  // a payload waits for Read

	frames  chan int      // the length of a payload, for Read
	resume  chan struct{} // Read has taken that payload
	moved   chan struct{} // something has changed for Write
	writing chan struct{} // holds a token during a write to inner
	ended   chan struct{} // closed when no more frames come
	err     error         // why; valid once ended is closed
	closed  chan struct{}
	shut    func()

	left, length int // of the payload that Read is taking

	// Scheduler.mu guards these.
	flights []flight
	flying  int   // their bytes
	lane    *lane // that counts this stream, or nil
}

func (m *mesh) start(inner link.Stream, rank Rank, first Class) *stream {
	st := &stream{
		inner: inner, s: m.s, now: m.Now, frames: make(chan int), resume: make(chan struct{}, 1),
		moved: make(chan struct{}, 1), writing: make(chan struct{}, 1), ended: make(chan struct{}), closed: make(chan struct{}),
	}
	st.shut = sync.OnceFunc(func() { close(st.closed) })
	st.told.Store(uint32(first))
	st.readBy.Store(new(time.Time))
	if rank != nil {
		st.rank.Store(&rank)
	}
	if site := inner.Peer().Site; site != m.Site {
		m.s.mu.Lock()
		if st.route = m.s.routes[site]; st.route == nil {
			st.route = new(route)
			m.s.routes[site] = st.route
		}
		m.s.mu.Unlock()
	}
	go func() { // ends with the stream
		st.err = st.listen()
		close(st.ended)
		st.s.mu.Lock()
		defer st.s.mu.Unlock()
		st.join(nil)
	}()
	return st
}

func (st *stream) class() Class {
	if rank := st.rank.Load(); rank != nil {
		return (*rank)()
	}
	return Class(st.told.Load())
}

func (st *stream) listen() error {
	for {
		var head [headBytes]byte
		if _, err := io.ReadFull(st.inner, head[:]); err != nil {
			return err
		}
		length := int(binary.LittleEndian.Uint32(head[3:]))
		if head[1] >= classes || length > 2*frameMax {
			return fmt.Errorf("%w: frame of a paced stream", link.ErrMalformed)
		}
		st.told.Store(uint32(head[1]))
		st.active.Store(uint32(head[2]))
		switch {
		case head[0] == opAck && length == 0:
			st.acknowledged()
		case head[0] != opData || length == 0:
			return fmt.Errorf("%w: frame of a paced stream", link.ErrMalformed)
		case !st.handOver(length):
			return errClosed
		}
	}
}

// handOver waits until Read has taken a payload. It returns false if the stream is closed first.
func (st *stream) handOver(length int) bool {
	st.hasData.Store(true)
	st.wake()
	select {
	case st.frames <- length:
	case <-st.closed:
		return false
	}
	select {
	case <-st.resume:
		return true
	case <-st.closed:
		return false
	}
}

func (st *stream) wake() {
	select {
	case st.moved <- struct{}{}:
	default:
	}
}

func (st *stream) acknowledged() {
	now := st.now()
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	if len(st.flights) == 0 {
		return
	}
	f := st.flights[0]
	st.flights, st.flying = st.flights[1:], st.flying-f.bytes
	if st.route.acknowledge(f, now); st.flying == 0 {
		st.join(nil)
	}
	st.wake()
}

// join moves the stream's count to a lane, which may be nil. The caller holds Scheduler.mu.
func (st *stream) join(l *lane) {
	if st.lane != nil {
		st.lane.streams--
	}
	if st.lane = l; l != nil {
		l.streams++
	}
}

func (st *stream) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	by := *st.readBy.Load()
	if st.left == 0 {
		if err := st.awaitPayload(by); err != nil {
			return 0, err
		}
	}
	_ = st.inner.SetReadDeadline(by) // fails on a dead stream only, as the read will
	n, err := st.inner.Read(p[:min(len(p), st.left)])
	if st.left -= n; st.left > 0 {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return n, err
	}
	_ = st.inner.SetReadDeadline(time.Time{}) // the same
	st.hasData.Store(false)
	st.resume <- struct{}{}
	if st.route != nil {
		st.confirm()
	}
	return n, nil
}

func (st *stream) awaitPayload(by time.Time) error {
	var late <-chan time.Time
	if !by.IsZero() {
		timer := time.NewTimer(by.Sub(st.now()))
		defer timer.Stop()
		late = timer.C
	}
	select {
	case st.length = <-st.frames:
		st.left = st.length
		return nil
	case <-st.ended:
		return st.err
	case <-late:
		return os.ErrDeadlineExceeded
	}
}

// confirm acknowledges the frame that was read. It does so late if the site's limit demands it, and
// the sender then shrinks its window as for a full line.
func (st *stream) confirm() {
	class := st.class()
	if class == Background {
		began := st.now()
		st.s.budgets[In].spend(st.closed, st.length, st.now)
		if by := st.readBy.Load(); !by.IsZero() {
			st.readBy.CompareAndSwap(by, new(by.Add(st.now().Sub(began))))
		}
	}
	st.s.mu.Lock()
	now := st.now()
	st.s.seen[class] = now
	active := st.s.active(now)
	st.s.mu.Unlock()
	_ = st.put([]byte{opAck, byte(class), byte(active), 0, 0, 0, 0}, nil, ackWriteMax) // the peer may have closed after its last frame
}

func (st *stream) put(head, body []byte, within time.Duration) error {
	select {
	case st.writing <- struct{}{}:
		defer func() { <-st.writing }()
	case <-st.closed:
		return errClosed
	}
	var by time.Time
	if within != 0 {
		by = st.now().Add(within)
	}
	_ = st.inner.SetWriteDeadline(by) // fails on a dead stream only, as the write will
	return link.WriteParts(st.inner, head, body)
}

func (st *stream) Write(p []byte) (int, error) { return st.write(nil, p) }

// WriteParts is for link.WriteParts.
func (st *stream) WriteParts(head, body []byte) error {
	_, err := st.write(head, body)
	return err
}

// write sends first, which is small, in one frame with the beginning of p. It counts the bytes of p.
func (st *stream) write(first, p []byte) (written int, _ error) {
	for within := time.Duration(st.writeWithin.Load()); len(first)+len(p) > 0; first = nil {
		n, class, active, err := st.admit(len(first), len(p), within)
		if err != nil {
			return written, err
		}
		head := append(make([]byte, 0, headBytes+len(first)), opData, byte(class), byte(active))
		head = append(binary.LittleEndian.AppendUint32(head, uint32(len(first)+n)), first...)
		if err := st.put(head, p[:n], within); err != nil {
			return written, err
		}
		p, written = p[n:], written+n
	}
	return written, nil
}

// admit waits for the window and the limit. It returns how many of n bytes the next frame may carry
// besides the extra ones, and books that frame.
func (st *stream) admit(extra, n int, within time.Duration) (_ int, class Class, active set, _ error) {
	if st.route == nil {
		return min(n, frameMax), st.class(), 0, nil
	}
	size := 0
	for isOpen := false; ; {
		class = st.class()
		if size, isOpen = st.room(class, n); isOpen {
			break
		}
		var late <-chan time.Time
		if within != 0 {
			late = time.After(within)
		}
		select {
		case <-st.moved:
		case <-st.ended:
		case <-late:
			return 0, 0, 0, os.ErrDeadlineExceeded
		}
	}
	if class == Background && !st.s.budgets[Out].spend(st.closed, extra+size, st.now) {
		return 0, 0, 0, errClosed
	}
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	l, now := &st.route.lanes[class], st.now()
	if st.s.seen[class] = now; !st.hasEnded() {
		st.flights, st.flying = append(st.flights, flight{class, extra + size, now, l.delivered, l.round.number}), st.flying+extra+size
		st.join(l)
	}
	return size, class, st.s.active(now), nil
}

func (st *stream) hasEnded() bool {
	select {
	case <-st.ended:
		return true
	default:
		return false
	}
}

// room returns the size of the next frame, and whether the stream's share of the window takes it.
// A stream with nothing under way may always send, so that no stream waits for another.
func (st *stream) room(class Class, n int) (size int, isOpen bool) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	now := st.now()
	st.route.aim(class, st.s.active(now)|set(st.active.Load()), now)
	l, others := &st.route.lanes[class], st.route.lanes[class].streams
	if st.lane == l {
		others--
	}
	share := int(l.window) / (others + 1)
	size = min(max(share/framesAtOnce, min(share/2, int(l.rate*frameTime.Seconds()))), frameMax)
	if class == Background {
		size = min(size, st.s.budgets[Out].step())
	}
	isDraining := l.isDraining(now)
	if isDraining || st.flying == 0 && !st.route.began.Equal(now.Truncate(period)) { // a small frame measures the round trip
		size = 0
	}
	size = min(max(size, frameMin), n)
	// No acknowledgement comes behind a payload that is not read, or after the end. The peer has then
	// refused the stream, and the next write reports that.
	if st.flying == 0 || st.hasData.Load() || st.hasEnded() {
		return size, true
	}
	if isDraining {
		return size, false
	}
	isOpen = st.flying+size <= share && len(st.flights) < flightsMax
	l.round.isFull = l.round.isFull || !isOpen
	return size, isOpen
}

func (st *stream) CloseWrite() error { return st.inner.CloseWrite() }

func (st *stream) Close() error {
	st.shut()
	return st.inner.Close()
}

// Abort is for link.Abort.
func (st *stream) Abort() {
	st.shut()
	link.Abort(st.inner)
}

// Unwrap is for link.Worn.
func (st *stream) Unwrap() link.Stream { return st.inner }

func (st *stream) Peer() link.Peer { return st.inner.Peer() }

func (st *stream) SetDeadline(t time.Time) error {
	return errors.Join(st.SetReadDeadline(t), st.SetWriteDeadline(t))
}

// SetReadDeadline does not reach a Read that is waiting.
func (st *stream) SetReadDeadline(t time.Time) error {
	st.readBy.Store(&t)
	return nil
}

func (st *stream) SetWriteDeadline(t time.Time) error {
	var within time.Duration
	if !t.IsZero() {
		within = max(t.Sub(st.now()), 1)
	}
	st.writeWithin.Store(int64(within))
	return nil
}
