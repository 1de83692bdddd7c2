package outbox

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/internal/queue"
	rec "osteon/dicomsvc/internal/record"
)

// A batch sends the head of a queue over one connection.
type batch struct {
	*Outbox
	to       receiver
	line     *line // nil until a message needs it
	gone     bool  // the study or step of the last event no longer exists
	sent     uint64
	commands []rec.Change // record the results
}

func (b *batch) hangUp() {
	if b.line != nil {
		b.line.conn.Close() // every message has its answer or will be repeated
		b.line = nil
	}
}

// send returns nil if the receiver accepted the event's message, or if there is nothing to send.
func (b *batch) send(ctx context.Context, event record) (err error) {
	n, err := b.describe(ctx, event)
	if err != nil {
		return queue.Fail(queue.Refused, err) // which says nothing about the receiver
	}
	if b.gone = n == nil; b.gone || !b.to.wants(event.Kind) || !b.concerns(b.to, n.patient) {
		return nil
	}
	message, err := n.encode(b.to)
	if err != nil {
		return &refusal{code: "not sent", reason: err.Error(), final: true}
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	reused := b.line != nil
	err = b.transmit(ctx, n, message)
	if no := new(refusal); reused && err != nil && !errors.As(err, &no) && ctx.Err() == nil {
		b.hangUp() // some receivers close the connection after each answer
		err = b.transmit(ctx, n, message)
	}
	if err == nil {
		b.sent++
	}
	return err
}

// transmit connects if need be, sends a message, and records the disclosure in the audit log.
func (b *batch) transmit(ctx context.Context, n *notice, message []byte) (err error) {
	if b.line == nil {
		conn, err := b.cfg.Dial(ctx, b.to.Sender)
		if err != nil {
			return err
		}
		b.line = &line{conn, bufio.NewReader(conn), b.to.Charset}
	}
	c, err := b.cfg.Guard.Begin(b.cfg.Ring.AsSystem(), access.Query)
	c.Operation, c.Object, c.Study, c.Patient = "HL7 notification", b.to.Name, n.event.Study, n.patient
	if err == nil {
		err = b.line.exchange(ctx, message, n.event.controlID())
	}
	c.End(context.WithoutCancel(ctx), err)
	return err
}

// A refusal is a negative acknowledgement.
type refusal struct {
	code   string
	reason string // may name a patient, so Error leaves it out
	final  bool
}

func (r *refusal) Error() string { return "the receiver answered " + r.code }

// A line is an MLLP connection to a receiver.
type line struct {
	conn    net.Conn
	in      *bufio.Reader
	charset string
}

func (l *line) HangUp(context.Context) { l.conn.Close() }

// exchange sends a message and waits for the acknowledgement whose MSA-2 is controlID. Other frames
// are ignored, because a late answer to an earlier message must not count for this one.
func (l *line) exchange(ctx context.Context, message []byte, controlID string) error {
	defer context.AfterFunc(ctx, func() { l.conn.Close() })()
	err := hl7.WriteFrame(l.conn, message)
	others := 0
	for ; err == nil; others++ {
		var frame []byte
		if frame, err = hl7.ReadFrame(l.in, ackBytesMax); err != nil {
			break
		}
		ack, fault := hl7.Parse(frame, hl7.Defaults{Charset: l.charset})
		if fault == nil && ack.Get("MSA-2").Trimmed() == controlID {
			return verdict(ack)
		}
	}
	if ctx.Err() != nil {
		err = fmt.Errorf("waited for %v", answerTimeout)
	}
	if others > 0 {
		return fmt.Errorf("no acknowledgement had the message's control ID in MSA-2 (%d other frames came): %w", others, err)
	}
	return fmt.Errorf("no acknowledgement came: %w", err)
}

// verdict returns nil for an acknowledgement that accepts, and otherwise a *refusal.
func verdict(ack *hl7.Message) error {
	code := strings.ToUpper(ack.Get("MSA-1").Trimmed())
	switch code {
	case "AA", "CA":
		return nil
	case "AE", "CE", "AR", "CR":
	default:
		code = "an unknown code in MSA-1"
	}
	text := func(path string) string { return ack.Get(path).Trimmed() }
	reason := cmp.Or(text("ERR-8"), text("MSA-3"), text("ERR-7"), text("ERR-3"), text("ERR-1"), "no reason given")
	reason = strings.ToValidUTF8(reason[:min(len(reason), reasonBytesMax)], "")
	return &refusal{code: code, reason: reason, final: code == "AE" || code == "CE"}
}
