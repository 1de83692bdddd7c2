package erasure

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"osteon/erasure/flow"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/link"
)

// The append stream (kind KindJournalAppend), sender to holder, little-endian:
//
//	version u8 = 1 or 2
//	frame*: op u8, length u32, payload
//	  opData:   bytes of the object
//	  opCommit: key [32], size u64, crc32c u32 over the object's bytes, note
//	  opAbort:  empty; the object is forgotten
//
// The holder answers each opCommit after its fsync with: status u8 (0 = durable), length u16, text.
// A stream carries any number of objects one after another.
//
// In version 2, the holder also reports while an object keeps arriving, at most five times a second.
// A report has the form of an answer, with status 5 and the bytes so far as a u64 for its text.
const (
	appendVersion        = 1
	appendVersionReports = 2

	opData   = 1
	opCommit = 2
	opAbort  = 3

	commitFixed = 32 + 8 + 4
)

var (
	errAbandoned = errors.New("the copy to the partner node was abandoned")
	errUnsent    = errors.New("send to holder")
	errRefused   = errors.New("holder refused") // it answered: asking again is of no use
)

// partner sends one object to one holder from a goroutine of its own, so that a slow holder never
// stalls the receipt for longer than Ack.SecondAfter.
type partner struct {
	node   place.Node
	class  link.Class
	store  *Store
	cancel context.CancelFunc
	queue  chan partnerMessage
	dead   chan struct{} // closed when run ended
	err    error         // valid once dead is closed

	progress progress
	isBulk   bool // the copy is background work
	// isPatient is set for a store's copy out of the journal, which holds up neither the receipt nor
	// other work. It is given up only if it stops moving.
	isPatient bool
	// mayLag is set for the copy that is made during the receipt. If that one is slow but moves, it
	// gets the rest out of the journal.
	mayLag bool

	// These belong to the caller's goroutine.
	failed bool  // stalled or ended, takes no more
	lags   bool  // takes no more until the object is in the journal
	queued int64 // bytes of the object so far
}

type partnerMessage struct {
	op     byte
	data   []byte
	parcel *parcel // that has data, when op is opData
}

func (s *Store) startPartner(ctx context.Context, node place.Node, class link.Class) *partner {
	ctx, cancel := context.WithCancel(ctx)
	p := &partner{
		node: node, class: class, store: s, cancel: cancel, isBulk: flow.ClassOf(ctx) == flow.Background,
		queue: make(chan partnerMessage, parcelsQueuedMax),
		dead:  make(chan struct{}),
	}
	if !s.enter() {
		cancel()
		p.err = errAbandoned
		close(p.dead)
		return p
	}
	closing := context.AfterFunc(s.ctx, cancel)
	go func() { // owned by the partner; ends at commit's answer, an abort, an error, cancel or Close
		defer s.running.Done()
		defer cancel()
		defer closing()
		p.err = p.run(ctx)
		close(p.dead)
	}()
	return p
}

// write queues a share of what. A partner that does not keep up lags, or is given up.
func (p *partner) write(what *parcel) {
	if p.send(partnerMessage{op: opData, data: what.data, parcel: what.share()}); !p.lags {
		p.queued += int64(len(what.data))
	}
}

// copy queues the rest of an object of this node's journal, and writes the same bytes to also. After
// an error the partner is given up.
func (p *partner) copy(object *journal.Object, also io.Writer) error {
	to := &parcelWriter{send: func(what *parcel) error { p.write(what); return nil }}
	defer to.drop()
	if _, err := object.CopyRange(io.MultiWriter(also, to), p.queued, object.Size()-p.queued); err != nil {
		p.abandon()
		return err
	}
	return to.flush()
}

func (p *partner) send(m partnerMessage) {
	if p.failed || p.lags {
		return
	}
	select {
	case p.queue <- m:
		return
	case <-p.dead:
		p.failed = true
		return
	default:
	}
	span := p.store.cfg.Ack.SecondAfter
	isPatient := p.isPatient || p.isBulk
	if isPatient {
		span = p.store.cfg.Ack.Wait
	}
	patience := time.NewTicker(span)
	defer patience.Stop()
	for !p.failed && !p.lags {
		select {
		case p.queue <- m:
			return
		case <-p.dead:
			p.failed = true
		case <-patience.C:
			_, isMoving := p.progress.within(p.store.cfg.Ack.Wait, p.store.cfg.Now())
			switch {
			case isMoving && isPatient:
			case isMoving && p.mayLag:
				p.lags = true
			default:
				p.abandon()
			}
		}
	}
}

func (p *partner) commit(key journal.Key, size int64, sum uint32, note []byte) {
	payload := make([]byte, 0, commitFixed+len(note))
	payload = append(payload, key[:]...)
	payload = binary.LittleEndian.AppendUint64(payload, uint64(size))
	payload = binary.LittleEndian.AppendUint32(payload, sum)
	payload = append(payload, note...)
	p.send(partnerMessage{op: opCommit, data: payload})
}

// abort tells the holder to forget the object and leaves the stream usable.
func (p *partner) abort() {
	if p.send(partnerMessage{op: opAbort}); p.lags {
		p.abandon()
	}
}

// abandon gives the partner up without waiting; nil is allowed.
func (p *partner) abandon() {
	if p != nil {
		p.failed = true
		p.cancel()
	}
}

// wait returns nil once the holder has fsynced the object.
func (p *partner) wait() error {
	if p.failed {
		p.cancel()
	}
	<-p.dead
	return p.err
}

func (p *partner) run(ctx context.Context) error {
	to := streamTo{p.node.ID, p.class, appendVersion, p.isBulk}
	if p.store.cfg.PeersReport() {
		to.version = appendVersionReports
	}
	st, used, err := p.store.appendStream(ctx, to)
	if err != nil {
		return err
	}
	var first partnerMessage
	select {
	case first = <-p.queue:
	case <-ctx.Done():
		st.Close()
		return errAbandoned
	}
	reusable, err := p.transfer(ctx, st, first)
	if errors.Is(err, errUnsent) && used && ctx.Err() == nil {
		// The stream broke while it rested, and so did its like: the holder was started again, perhaps.
		p.store.dropStreams(p.node.ID)
		if st, _, err = p.store.appendStream(ctx, to); err != nil {
			return err
		}
		reusable, err = p.transfer(ctx, st, first)
	}
	if reusable {
		p.store.keepStream(to, st)
	}
	return err
}

// transfer moves first and what is queued after it to the stream, which it closes unless it is reusable, that is
// between two objects. errUnsent: the stream did not even take first.
func (p *partner) transfer(ctx context.Context, st link.Stream, first partnerMessage) (reusable bool, err error) {
	stop := context.AfterFunc(ctx, func() { st.Close() })
	defer func() {
		if !stop() && err == nil {
			reusable, err = false, ctx.Err()
		}
		if !reusable {
			st.Close()
		}
	}()
	answer := make(chan error, 1)
	listen := time.AfterFunc(reportEvery, func() { answer <- p.readAnswer(st) }) // ends with the answer or the stream
	defer listen.Stop()
	if err := p.forward(st, first); err != nil {
		return false, fmt.Errorf("%w: %w", errUnsent, err)
	}
	for m := first; ; {
		switch m.op {
		case opData:
			m.parcel.release()
		case opAbort:
			return listen.Stop(), nil // a listener would take the next object's answer
		case opCommit:
			if listen.Stop() {
				answer <- p.readAnswer(st)
			}
			err := <-answer
			return err == nil || errors.Is(err, errRefused), err
		}
		select {
		case m = <-p.queue:
		case <-ctx.Done():
			return false, errAbandoned
		}
		if err := p.forward(st, m); err != nil {
			return false, fmt.Errorf("send to holder: %w", err)
		}
	}
}

// forward writes the frames of a message. The deadline is for the answer too, when it is a commit.
func (p *partner) forward(st link.Stream, m partnerMessage) error {
	if err := st.SetDeadline(p.store.cfg.Now().Add(appendIdle)); err != nil {
		return err
	}
	if !p.isBulk && p.node.Site != p.store.cfg.Site {
		p.store.cfg.Scheduler.Note(flow.Store)
	}
	for m.op == opData && len(m.data) > partnerChunkBytes {
		if err := writeFrame(st, opData, m.data[:partnerChunkBytes]); err != nil {
			return err
		}
		m.data = m.data[partnerChunkBytes:]
	}
	return writeFrame(st, m.op, m.data)
}

// writeFrame writes a frame of an append stream or a shard write stream.
func writeFrame(st link.Stream, op byte, payload []byte) error {
	head := [5]byte{op}
	binary.LittleEndian.PutUint32(head[1:], uint32(len(payload)))
	return link.WriteParts(st, head[:], payload)
}

// readAnswer reads a holder's reports, and then its answer to opCommit. After nil or errRefused, the
// stream is between objects.
func (p *partner) readAnswer(st link.Stream) error {
	for {
		var head [3]byte
		if _, err := io.ReadFull(st, head[:]); err != nil {
			return fmt.Errorf("read holder's answer: %w", err)
		}
		text := make([]byte, min(int(binary.LittleEndian.Uint16(head[1:])), remoteTextMax))
		if _, err := io.ReadFull(st, text); err != nil {
			return fmt.Errorf("read holder's answer: %w", err)
		}
		switch {
		case head[0] == answerDurable:
			return nil
		case head[0] != answerArriving || len(text) != reportBytes:
			return fmt.Errorf("%w (status %d): %s", errRefused, head[0], text)
		}
		now := p.store.cfg.Now()
		p.progress.note(int64(binary.LittleEndian.Uint64(text)), now)
		if err := st.SetDeadline(now.Add(appendIdle)); err != nil {
			return err
		}
	}
}

// streamPool keeps append streams that are between two objects, per peer.
type streamPool struct {
	mu   sync.Mutex
	idle map[streamTo][]link.Stream
}

// streamTo tells streams apart, because one keeps the version with which it was opened.
type streamTo struct {
	node    place.NodeID
	class   link.Class
	version byte
	isBulk  bool
}

// appendStream returns a stream between two objects; used tells that it rested since the last one.
func (s *Store) appendStream(ctx context.Context, to streamTo) (st link.Stream, used bool, err error) {
	s.streams.mu.Lock()
	if list := s.streams.idle[to]; len(list) > 0 {
		st := list[len(list)-1]
		s.streams.idle[to] = list[:len(list)-1]
		s.streams.mu.Unlock()
		flow.Bind(ctx, st)
		return st, true, nil
	}
	s.streams.mu.Unlock()
	if !to.isBulk {
		ctx = flow.With(ctx, func() flow.Class { return flow.Store })
	}
	st, err = s.cfg.Mesh.OpenStream(ctx, to.node, to.class, link.KindJournalAppend)
	if err != nil {
		return nil, false, err
	}
	if _, err := st.Write([]byte{to.version}); err != nil {
		st.Close()
		return nil, false, fmt.Errorf("open append stream: %w", err)
	}
	return st, false, nil
}

func (s *Store) keepStream(to streamTo, st link.Stream) {
	s.streams.mu.Lock()
	defer s.streams.mu.Unlock()
	if s.ctx.Err() != nil || link.Worn(st) || st.SetDeadline(noDeadline) != nil || len(s.streams.idle[to]) >= partnerIdleStreamsMax {
		st.Close()
		return
	}
	s.streams.idle[to] = append(s.streams.idle[to], st)
}

// dropStreams closes the idle streams to node, or to every node when node is zero.
func (s *Store) dropStreams(node place.NodeID) {
	s.streams.mu.Lock()
	defer s.streams.mu.Unlock()
	for id, list := range s.streams.idle {
		if !node.IsZero() && id.node != node {
			continue
		}
		for _, st := range list {
			st.Close()
		}
		delete(s.streams.idle, id)
	}
}
