package inbox

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/hl7"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An arrival is the content of one frame.
type arrival struct {
	raw      []byte
	from     netip.Addr
	tooLarge bool // raw is only the beginning
}

// An intake is a message that has been examined.
type intake struct {
	record  *record
	ticket  ticket
	message *hl7.Message // nil, or only MSH, if fault is set
	fault   *hl7.Fault
}

// receive takes one message and returns its acknowledgement, or nil if the sender wants none.
// The only error is errUnconfirmed.
func (in *Inbox) receive(ctx context.Context, a arrival) (ack []byte, deferred *deferredAck, registered bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	it := in.examine(a, Entry{Received: in.receiptTime(ctx), Node: in.cfg.Node, Site: in.cfg.Site})
	r := it.record

	var call access.Call
	if !r.Unknown {
		if call, err = in.cfg.Guard.Begin(r.who(), access.Store); err == nil && it.fault == nil {
			err = in.take(ctx, it, a.raw)
		}
	}
	switch {
	case it.fault != nil:
		in.logRefused(ctx, it, a.raw)
		err = cmp.Or(err, status.ErrMalformed)
	case errors.Is(err, errUnconfirmed):
		if it.fault = unconfirmedFault(it); it.fault != nil {
			in.cfg.Log.Warn("HL7 message not confirmed; the sender should repeat it", "sender", r.Sender, "err", err)
		}
	case err != nil:
		in.cfg.Log.Warn("HL7 message not stored; the sender should repeat it", "sender", r.Sender, "err", err)
		it.fault = notStored(err)
	}
	if it.fault != nil {
		in.stats.Refused.Add(1)
	}
	if r.Unknown {
		in.cfg.Guard.Note(ctx, access.Record{Who: r.who(), Action: access.Store, Operation: operationReceive}, status.ErrDenied)
	} else {
		call.Operation, call.Object, call.Bytes = operationReceive, r.ID, int64(len(a.raw))
		show(ctx, &call, &r.Entry)
		call.End(ctx, err)
	}
	if it.fault == nil && errors.Is(err, errUnconfirmed) {
		return nil, nil, true, err
	}

	answer := hl7.Answer{Mode: hl7.AckMode(r.As.Ack), Fault: it.fault, ControlID: in.controlID(), At: in.cfg.Now()}
	if hl7.WantsAck(it.message, answer) {
		ack = hl7.Ack(it.message, answer)
	}
	return ack, deferredAckOf(it, a.raw), !r.Unknown, nil
}

const operationReceive = "receive HL7 message"

// show names the patients and studies of an entry in an audit record.
func show(ctx context.Context, call *access.Call, e *Entry) {
	for _, p := range e.Patients {
		call.Show(ctx, "", catalog.PatientKey{Issuer: p.Issuer, ID: p.ID})
	}
	for _, study := range e.Studies {
		call.Show(ctx, study, catalog.PatientKey{})
	}
}

// controlID returns an MSH-10 for an acknowledgement. Old versions allow 20 characters.
func (in *Inbox) controlID() string {
	var id [10]byte
	if _, err := io.ReadFull(in.cfg.Rand, id[:]); err != nil {
		return oldestFirst(in.cfg.Now())
	}
	return hex.EncodeToString(id[:])
}

// receiptTime returns the present time, or a moment after the latest receipt that this node knows.
// So a message follows its predecessor even if that came to a node whose clock is a little ahead.
func (in *Inbox) receiptTime(ctx context.Context) time.Time {
	elsewhere, _ := in.newest(ctx)
	in.mu.Lock()
	defer in.mu.Unlock()
	now := in.cfg.Now().Round(0)
	at := now
	for _, before := range []time.Time{elsewhere, in.lastReceipt} {
		if !at.After(before) && before.Sub(now) < clockLeadMax {
			at = before.Add(time.Microsecond)
		}
	}
	in.lastReceipt = at
	return at.UTC()
}

// newest returns the time of the latest entry in the local catalog. It skips entries from a clock
// that is far ahead.
func (in *Inbox) newest(ctx context.Context) (at time.Time, ok bool) {
	for w, err := range in.cfg.Catalog.WorkBetween(ctx, catalog.WorkHL7Message, newestFirst(in.cfg.Now().Add(clockLeadMax)), "") {
		if err == nil {
			at, ok = timeOfNewestFirst(w.Index)
		}
		if ok {
			return at, true
		}
	}
	return time.Time{}, false
}

// cutHeader splits a message behind its first segment.
func cutHeader(raw []byte) (header, rest []byte) {
	raw = bytes.TrimLeft(raw, "\r\n\t \x00")
	start := len(raw) - len(bytes.TrimLeft(bytes.TrimPrefix(raw, []byte("\xef\xbb\xbf")), "\r\n\t \x00"))
	if end := bytes.IndexAny(raw[start:], "\r\n"); end >= 0 {
		return raw[:start+end], raw[start+end:]
	}
	return raw, nil
}

func parseAs(raw []byte, s Sender) (*hl7.Message, error) {
	defaults := hl7.Defaults{Charset: s.Charset}
	if s.Zone != "" {
		var err error
		if defaults.Zone, err = s.Location(); err != nil {
			return nil, err
		}
	}
	return hl7.Parse(raw, defaults)
}

// examine decides whether a message is accepted. It changes nothing. e holds the facts of the receipt.
func (in *Inbox) examine(a arrival, e Entry) intake {
	header, rest := cutHeader(a.raw)
	head, headErr := hl7.Parse(header, hl7.Defaults{})
	it := intake{record: &record{Entry: e}, message: head}
	r := it.record
	r.Bytes, r.Truncated = len(a.raw), a.tooLarge
	if a.from.IsValid() {
		r.From = a.from.String()
	}
	r.describe(head)

	sender, err := in.cfg.Find(r.Application, r.Facility, a.from)
	switch {
	case head == nil:
		r.Unknown, err = err != nil, headErr
	case err != nil:
		r.Unknown, err = true, &hl7.Fault{Reject: true, Code: hl7.CodeInternal, Where: "MSH-3", Reason: err.Error()}
	}
	if !r.Unknown {
		r.Sender, r.As = sender.Name, in.withDefaults(sender)
	}
	if err == nil && a.tooLarge {
		err = hl7.Faultf(hl7.CodeTooLong, "", "the message is larger than %d MiB; send a large document as a DICOM object", MessageBytesMax>>20)
	}
	// Some engines write a new MSH-7 when they send a message again, so it does not count.
	r.setDigest(digest([]byte(strings.ToLower(r.Sender)), []byte(r.Application), []byte(r.Facility), []byte(r.Type),
		[]byte(head.Get("MSH-10").Text()), bytes.Trim(rest, "\r\n\x00")))
	if err == nil {
		err = in.check(&it, a.raw)
	}
	if r.State, r.Ack = Waiting, "AA"; err == nil {
		return it
	}
	if !errors.As(err, &it.fault) {
		it.fault = hl7.Faultf(hl7.CodeInternal, "", "%v", err)
	}
	r.refuse(it.fault)
	return it
}

// refuse turns a record into that of a refusal.
func (r *record) refuse(fault *hl7.Fault) {
	if r.State, r.Ack, r.Error = Refused, "AE", clip(fault.Error(), textBytesMax); fault.Reject {
		r.Ack = "AR"
	}
	// A refusal has an ID of its own, because the same message may be accepted later.
	r.setDigest(digest([]byte(r.Digest), []byte(r.Error), []byte(oldestFirst(r.Received.Truncate(refusalPeriod(r.Bytes))))))
}

// refusalPeriod returns how often the log takes a refused message that its sender keeps trying.
// Each entry holds the whole message, so the retries of a PDF would otherwise fill the catalog.
func refusalPeriod(size int) time.Duration {
	switch {
	case size > largeBytes:
		return 24 * time.Hour
	case size > smallBytes:
		return time.Hour
	}
	return time.Minute
}

// describe copies the header's fields into the entry. m may be nil.
func (e *Entry) describe(m *hl7.Message) {
	if m == nil {
		return
	}
	code, event := m.Type()
	e.Type = clip(strings.TrimSuffix(code+"^"+event, "^"), headerBytesMax)
	e.ControlID = clip(m.ControlID(), headerBytesMax)
	e.Application, e.Facility = designator(m.Get("MSH-3")), designator(m.Get("MSH-4"))
}

// designator returns the name in an HD field, or its universal ID if it has no name.
func designator(v hl7.Value) string {
	return clip(cmp.Or(v.Component(1).Trimmed(), v.Component(2).Trimmed()), headerBytesMax)
}

func digest(fields ...[]byte) [32]byte {
	h := sha256.New()
	h.Write([]byte("osteon hl7 1\x00"))
	for _, f := range fields {
		fmt.Fprintf(h, "%d:", len(f))
		h.Write(f)
	}
	return [32]byte(h.Sum(nil))
}

// withDefaults returns the sender as the log keeps it: with this node's defaults, and without
// the settings that do not affect a received message.
func (in *Inbox) withDefaults(s Sender) Sender {
	s.From, s.Address, s.TLS, s.Notify = nil, "", false, nil
	s.Issuer = cmp.Or(s.Issuer, in.cfg.Issuer)
	if s.Zone == "" && in.cfg.LocalTime != nil {
		if zone := in.cfg.LocalTime(); zone != nil {
			s.Zone = zone.String()
		}
	}
	return s
}

// check parses the message of a known sender and asks its handler. It fills in the message and the ticket.
func (in *Inbox) check(it *intake, raw []byte) (err error) {
	defer in.survive(&err)
	r := it.record
	m, err := parseAs(raw, r.As)
	if m != nil {
		it.message = m
	}
	if err != nil {
		return err
	}
	r.describe(m)
	code, _ := m.Type()
	it.ticket = ticket{Code: code, About: r.subjects(m)}
	want, got := cmp.Or(r.As.ProcessingID, "P"), strings.ToUpper(m.Get("MSH-11.1").Trimmed())
	if got != "" && got != want && want != AnyProcessingID {
		return hl7.Faultf(hl7.CodeProcessingID, "MSH-11", "the processing ID is %.10q, but sender %s is registered for %s; "+
			"send test traffic to a test ring, or change the sender with osteon hl7 sender set", got, r.Sender, want)
	}
	h := in.handler(code)
	if h == nil {
		return hl7.Faultf(hl7.CodeMessageType, "MSH-9", "messages of type %.10q are not supported; send only %s",
			code, strings.Join(in.codes(), ", "))
	}
	return h.Check(r.received(m))
}

// subjects names the message's patients in the entry, and returns the ticket's list of patients and
// orders. That list ignores issuers and trust, because too much order does no harm.
func (r *record) subjects(m *hl7.Message) (about []string) {
	add := func(kind, id string) {
		if s := kind + clip(id, loCharsMax); id != "" && len(about) < listedMax && !slices.Contains(about, s) {
			about = append(about, s)
		}
	}
	patients := func(v hl7.Value) bool {
		for _, id := range v.Identifiers() {
			add("p", id.ID)
		}
		keys, _ := r.As.Patients(v) // the handler reports a fault
		r.name(keys)
		return !v.Empty()
	}
	for _, s := range m.Segments {
		one := hl7.Group{Segments: []hl7.Segment{s}}
		switch s.Name {
		case "MRG":
			_ = patients(s.Field(1)) || patients(s.Field(4))
		case "ORC", "OBR":
			add("o", s.Field(2).Component(1).Trimmed())
			add("o", s.Field(3).Component(1).Trimmed())
		}
		for _, path := range r.As.Path("patient_id") {
			if strings.HasPrefix(path, s.Name) && patients(one.Get(path)) {
				break
			}
		}
		for _, path := range r.As.Path("accession") {
			if strings.HasPrefix(path, s.Name) {
				add("o", one.Get(path).Trimmed())
			}
		}
	}
	return about
}

// take makes an accepted message durable, unless the catalog has it already.
func (in *Inbox) take(ctx context.Context, it intake, raw []byte) error {
	r := it.record
	switch _, err := in.cfg.Catalog.Work(ctx, catalog.WorkHL7Seen, r.ID); {
	case err == nil:
		in.stats.Repeated.Add(1)
		return nil
	case !status.IsNotFound(err):
		return err
	}
	if err := cmp.Or(in.checkEdition(), in.cfg.Backlog.Ready()); err != nil || !in.cfg.Backlog.CanAcknowledge() {
		return in.turnAway(ctx, r, raw, cmp.Or(err, status.ErrAlone))
	}
	changes := append(r.withText(raw), r.ticket(it.ticket, 0))
	if err := in.journal(ctx, it.ticket.Code, changes); err != nil { // either journal may have it
		return fmt.Errorf("%w: %w", errUnconfirmed, err)
	}
	in.stats.Accepted.Add(1)
	return nil
}

// turnAway returns the error for a message that this node cannot journal now. A lone node logs the
// refusal in its own journal.
func (in *Inbox) turnAway(ctx context.Context, r *record, raw []byte, cause error) error {
	if in.mayHold(ctx, r.ID) {
		return fmt.Errorf("%w: %w", errUnconfirmed, cause)
	}
	if !errors.Is(cause, status.ErrAlone) {
		return cause
	}
	r.refuse(notStored(cause))
	// The retries of one period have the same ID, and replace each other.
	body := journalled(r.withText(raw))
	err := in.cfg.Backlog.ReplaceMessage(ctx, []byte(r.ID), backlog.MessageHL7, subjectRefused, body)
	if err != nil {
		in.cfg.Log.Warn("refused HL7 message not logged", "message", r.ID, "err", err)
	}
	return cause
}

func notStored(cause error) *hl7.Fault {
	return hl7.Faultf(hl7.CodeInternal, "", "the message was not stored; send it again, or to another node: %v", cause)
}

func (in *Inbox) checkEdition() error {
	if !in.cfg.Catalog.Reached(catalog.EditionHL7) {
		return fmt.Errorf("HL7 needs every node upgraded: %w", catalog.ErrEdition)
	}
	return nil
}

func (in *Inbox) journal(ctx context.Context, subject string, changes []rec.Change) error {
	if err := in.checkEdition(); err != nil {
		return err
	}
	// All messages of a node go to one partner, which can then offer them in their order.
	_, err := in.cfg.Backlog.JournalMessage(ctx, backlog.MessageHL7, subject, "hl7", journalled(changes))
	return err
}

// logRefused adds a refused message to the log.
func (in *Inbox) logRefused(ctx context.Context, it intake, raw []byte) {
	r := it.record
	if _, err := in.cfg.Catalog.Work(ctx, catalog.WorkHL7Message, r.ID); err == nil {
		return
	}
	if r.Unknown {
		if !in.admitStranger() {
			return
		}
		if len(raw) > strangerBytesMax {
			raw, r.Truncated = raw[:strangerBytesMax], true
		}
	}
	in.cfg.Log.Warn("HL7 message refused; see osteon hl7 log", "message", r.ID, "from", r.From, "ack", r.Ack, "code", it.fault.Code)
	if err := in.journal(ctx, subjectRefused, r.withText(raw)); err != nil {
		in.cfg.Log.Warn("refused HL7 message not logged", "message", r.ID, "err", err)
	}
}

// refuseUnframed logs a peer that does not speak MLLP, because a wrong port or TLS setting is
// otherwise hard to see.
func (in *Inbox) refuseUnframed(ctx context.Context, from netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	r := &record{Entry: Entry{
		Received: in.receiptTime(ctx), State: Refused, Unknown: true, Truncated: true,
		From: from.String(), Node: in.cfg.Node, Site: in.cfg.Site, Error: hl7.ErrNotFramed.Error(),
	}}
	r.setDigest(digest([]byte(r.From), []byte(oldestFirst(r.Received.Truncate(time.Hour)))))
	in.stats.Refused.Add(1)
	in.logRefused(ctx, intake{record: r, fault: &hl7.Fault{Code: hl7.CodeSegmentSequence}}, nil)
}

// admitStranger reports whether the log takes one more message of an unknown caller now.
func (in *Inbox) admitStranger() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	now := in.cfg.Now()
	if in.strangers.Before(now) {
		in.strangers = now
	}
	if in.strangers.Sub(now) >= strangersBurst*strangersEvery {
		return false
	}
	in.strangers = in.strangers.Add(strangersEvery)
	return true
}
