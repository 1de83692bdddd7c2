package erasure

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"osteon/erasure/flow"
	"osteon/erasure/journal"
	"osteon/raft/link"
)

const (
	answerDurable   = 0
	answerFailed    = 1
	answerFull      = 2
	answerMismatch  = 3
	answerMalformed = 4
	answerArriving  = 5
)

var errProtocol = errors.New("append stream: malformed frame")

// serveAppend is the holder's side of an append stream: the object goes to this node's journal under
// its own segment key, and each commit is answered after this node's fsync.
func (s *Store) serveAppend(ctx context.Context, st link.Stream) {
	defer st.Close()
	in := &holding{store: s, stream: st}
	in.r = bufio.NewReaderSize(in, frameHeadBuffer)
	in.parcels.send = in.write
	defer in.forget()
	version, err := in.r.ReadByte()
	if in.reports = version == appendVersionReports; err != nil || version != appendVersion && !in.reports {
		return
	}
	for ctx.Err() == nil {
		if err := in.next(ctx); err != nil {
			if !errors.Is(err, io.EOF) {
				s.cfg.Log.Debug("append stream ended", "peer", st.Peer().Node, "err", err)
			}
			return
		}
	}
}

// holding is one append stream at the holder.
type holding struct {
	store   *Store
	stream  link.Stream
	r       *bufio.Reader
	parcels parcelWriter
	writer  *journal.Writer // nil between objects
	failed  error           // the journal refused this object; the sender hears it at commit
	sum     uint32
	size    int64

	reports  bool      // the sender wants to hear of progress
	reported time.Time // of the last report, or of the object's first frame
	arrived  int64     // about as many bytes as the object has so far
}

func (h *holding) forget() {
	h.parcels.drop()
	if h.writer != nil {
		h.writer.Abort()
	}
	h.writer, h.failed, h.sum, h.size = nil, nil, 0, 0
}

func (h *holding) next(ctx context.Context) error {
	var head [5]byte
	if _, err := io.ReadFull(h.r, head[:]); err != nil {
		return err
	}
	if err := h.stream.SetReadDeadline(h.store.cfg.Now().Add(appendIdle)); err != nil {
		return err
	}
	length := int(binary.LittleEndian.Uint32(head[1:]))
	if flow.ClassOf(ctx) != flow.Background && h.stream.Peer().Site != h.store.cfg.Site {
		h.store.cfg.Scheduler.Note(flow.Store)
	}
	var err error
	switch {
	case head[0] == opData && length <= partnerChunkBytes:
		err = h.data(length)
	case head[0] == opCommit && length >= commitFixed && length <= commitFixed+noteBytesMax:
		err = h.commit(ctx, length)
	case head[0] == opAbort && length == 0:
		h.forget()
	default:
		err = errProtocol
	}
	if err == nil && h.writer == nil { // between objects a stream may rest as long as its connection lives
		err = h.stream.SetReadDeadline(noDeadline)
	}
	return err
}

func (h *holding) data(length int) error {
	if h.writer == nil {
		h.writer, h.reported, h.arrived = h.store.journal.Begin(), h.store.cfg.Now(), 0
		h.failed = h.store.Ready() // the bytes of a refused object are read and thrown away
	}
	for length > 0 {
		room := h.parcels.room()
		n, err := io.ReadFull(h.r, room[:min(len(room), length)])
		if err != nil {
			return fmt.Errorf("read object from peer: %w", err)
		}
		h.store.cfg.Arrived(n)
		h.sum = crc32.Update(h.sum, castagnoli, room[:n])
		h.size += int64(n)
		length -= n
		if err := h.parcels.filled(n); err != nil {
			return err
		}
	}
	return nil
}

// write gives a parcel to the journal.
func (h *holding) write(p *parcel) error {
	if h.failed == nil {
		_, h.failed = h.writer.Write(p.data)
	}
	return nil
}

func (h *holding) commit(ctx context.Context, length int) error {
	payload := make([]byte, length)
	if _, err := io.ReadFull(h.r, payload); err != nil {
		return fmt.Errorf("read commit from peer: %w", err)
	}
	key := journal.Key(payload[:32])
	size := int64(binary.LittleEndian.Uint64(payload[32:]))
	sum := binary.LittleEndian.Uint32(payload[40:])
	note := payload[commitFixed:]
	if h.writer == nil { // an empty object is an object too
		h.writer = h.store.journal.Begin()
		h.failed = h.store.Ready()
	}
	status, text := byte(answerDurable), ""
	switch {
	case h.failed != nil:
		status, text = answerOf(h.failed), h.failed.Error()
	case size != h.size || sum != h.sum:
		status, text = answerMismatch, "the bytes that arrived are not the bytes that were sent"
	default:
		// A connection that ends now leaves the record in the journal all the same, and whoever keeps it must know.
		if err := h.writer.CommitAfter(context.WithoutCancel(ctx), h.parcels.open.bytes(), key, note); err != nil {
			status, text = answerOf(err), err.Error()
		} else {
			h.writer = nil
			h.store.cfg.Held(key, note, h.stream.Peer().Node)
		}
	}
	h.forget()
	return h.answer(status, []byte(text[:min(len(text), remoteTextMax)]))
}

func (h *holding) answer(status byte, text []byte) error {
	answer := append([]byte{status, 0, 0}, text...)
	binary.LittleEndian.PutUint16(answer[1:], uint16(len(text)))
	if err := h.stream.SetWriteDeadline(h.store.cfg.Now().Add(appendIdle)); err != nil {
		return err
	}
	if _, err := h.stream.Write(answer); err != nil {
		return fmt.Errorf("answer commit: %w", err)
	}
	return nil
}

func answerOf(err error) byte {
	if errors.Is(err, journal.ErrFull) {
		return answerFull
	}
	return answerFailed
}
