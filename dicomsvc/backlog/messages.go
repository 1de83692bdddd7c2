package backlog

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// Messages are small things that peers are told are done before the ring has decided anything: they are journalled at two
// nodes as instances are and brought to the catalog afterwards, by either holder. The journal's object is a
// log entry of the catalog, its note:
//
//	"OM" | version u8 | kind u8 | subject to the end
//
// The subject names what the message is about, a SOP Instance UID. A message that the catalog has applied is released like
// an instance that was sealed.
const (
	messageMagic   = "OM"
	messageVersion = 1
	messageHead    = len(messageMagic) + 2
)

// MessageKind identifies the type of a message. Journals store these numbers, so none is ever
// reused.
type MessageKind byte

const (
	MessagePerformed  MessageKind = 1 // of a Modality Performed Procedure Step
	MessageCommitment MessageKind = 2 // a Storage Commitment request
	MessageHL7        MessageKind = 3 // an HL7 message; it needs catalog.EditionHL7
)

// errMessage is returned for the note of a message where that of an instance was expected.
var errMessage = errors.New("the journal record is a message, not an instance")

func messageNote(kind MessageKind, subject string) []byte {
	return append(append([]byte(messageMagic), messageVersion, byte(kind)), subject...)
}

// parseMessageNote reads a note; false: it is that of an instance, or of a newer program.
func parseMessageNote(note []byte) (kind MessageKind, subject string, ok bool) {
	if len(note) < messageHead || string(note[:2]) != messageMagic || note[2] != messageVersion {
		return 0, "", false
	}
	return MessageKind(note[3]), string(note[messageHead:]), true
}

// A Message is a journalled request that waits for the catalog's decision.
type Message struct {
	key     journal.Key
	kind    MessageKind
	subject string
	since   time.Time
	due     time.Time     // offered from then on
	putOff  bool          // it could not be read
	settled chan struct{} // closed when the catalog has decided
	err     error         // what it decided; read once settled is closed
}

// Settled returns a channel that is closed once the catalog has decided on the message.
func (m *Message) Settled() <-chan struct{} { return m.settled }

// Err returns the catalog's decision. Call it only after Settled is closed.
func (m *Message) Err() error { return m.err }

// follows reports whether m must not be applied before another message: they are of one step, and m came later.
func (m *Message) follows(other *Message) bool {
	return m.kind == MessagePerformed && other.kind == m.kind && other.subject == m.subject && !m.since.Before(other.since)
}

// messageSet holds the messages that wait.
type messageSet struct {
	mu sync.Mutex

	waiting    map[journal.Key]*Message
	generation uint64 // of the set's content
	wake       chan struct{}

	reportsHeld bool // see EarlySender
}

func (s *messageSet) init() {
	s.waiting = map[journal.Key]*Message{}
	s.wake = make(chan struct{}, 1)
}

// add remembers a message and returns it, or the one that waits under the same key already.
func (s *messageSet) add(m Message) *Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.waiting[m.key]
	if known == nil {
		m.settled = make(chan struct{})
		known = &m
		s.waiting[m.key] = known
		s.generation++
	} else if m.due.Before(known.due) {
		known.due = m.due
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return known
}

// about returns the keys of what waits about a subject, oldest first.
func (s *messageSet) about(kind MessageKind, subject string) []journal.Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []*Message
	for _, m := range s.waiting {
		if m.kind == kind && m.subject == subject {
			found = append(found, m)
		}
	}
	return keysByAge(found)
}

// subjects returns what messages of a kind wait about, and the generation of the set.
func (s *messageSet) subjects(kind MessageKind) (generation uint64, subjects []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.waiting {
		if m.kind == kind {
			subjects = append(subjects, m.subject)
		}
	}
	slices.Sort(subjects)
	return s.generation, slices.Compact(subjects)
}

func keysByAge(list []*Message) []journal.Key {
	slices.SortFunc(list, func(a, b *Message) int { return a.since.Compare(b.since) })
	keys := make([]journal.Key, len(list))
	for i, m := range list {
		keys[i] = m.key
	}
	return keys
}

// due returns up to max messages whose time has come, oldest first, and when the next one's comes; zero: none waits. None
// overtakes one of its step that was put off.
func (s *messageSet) due(now time.Time, max int) (list []*Message, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var putOff []*Message
	held := s.firstHeld()
	for _, m := range s.waiting {
		due := m.due
		if held != nil && m.kind == MessageHL7 && !m.since.Before(held.since) {
			due = now.Add(earlyCheck)
		}
		if !now.Before(due) {
			list = append(list, m)
			continue
		}
		if next.IsZero() || due.Before(next) {
			next = due
		}
		if m.putOff {
			putOff = append(putOff, m)
		}
	}
	list = slices.DeleteFunc(list, func(m *Message) bool { return slices.ContainsFunc(putOff, m.follows) })
	slices.SortFunc(list, func(a, b *Message) int { return a.since.Compare(b.since) })
	return list[:min(len(list), max)], next
}

// postpone puts a message off, and with it those that follow it.
func (s *messageSet) postpone(m *Message, due time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m.due, m.putOff = due, true
}

// settle ends the wait of a message with what the catalog decided.
func (s *messageSet) settle(m *Message, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting[m.key] == m {
		delete(s.waiting, m.key)
		s.generation++
		m.err = err
		close(m.settled)
	}
}

// JournalMessage makes a message as durable as an acknowledged instance and queues it for the
// catalog. near chooses the partner node. Errors: ErrResources, ErrFull, ErrDraining.
func (q *Queue) JournalMessage(ctx context.Context, kind MessageKind, subject, near string, body []byte) (*Message, error) {
	if err := q.Ready(); err != nil {
		return nil, err
	}
	key := messageKey(body)
	to := q.store.Begin(ctx, []byte(near))
	defer to.Abort()
	if _, err := to.Write(body); err != nil {
		return nil, status.FromStore(err)
	}
	if _, err := to.Commit(ctx, key, messageNote(kind, subject)); err != nil {
		return nil, status.FromStore(err)
	}
	now := q.cfg.Now()
	return q.messages.add(Message{key: key, kind: kind, subject: subject, since: now, due: now}), nil
}

func messageKey(body []byte) journal.Key {
	return sha256.Sum256(append([]byte("osteon message 1\x00"), body...))
}

// CanAcknowledge reports whether enough nodes are up for JournalMessage to succeed.
func (q *Queue) CanAcknowledge() bool { return q.store.CanAcknowledge() }

// ReplaceMessage withdraws the message with the body was, and queues another one in its place. A
// message for which JournalMessage failed otherwise stays in this node's journal, and reaches the
// catalog. Only this node's journal is written.
func (q *Queue) ReplaceMessage(ctx context.Context, was []byte, kind MessageKind, subject string, body []byte) error {
	key, to := messageKey(was), q.store.Journal().Begin()
	defer to.Abort()
	if _, err := to.Write(body); err != nil {
		return status.FromStore(err)
	}
	if err := to.Commit(ctx, key, messageNote(kind, subject)); err != nil {
		return status.FromStore(err)
	}
	now := q.cfg.Now()
	replacement := Message{key: key, kind: kind, subject: subject, since: now, due: now}
	if old := q.messages.add(replacement); old.subject != subject {
		q.messages.settle(old, status.ErrGone)
		q.messages.add(replacement)
	}
	return nil
}

// MessagesAbout returns the keys of the waiting messages about a subject, oldest first.
func (q *Queue) MessagesAbout(kind MessageKind, subject string) []journal.Key {
	return q.messages.about(kind, subject)
}

// MessageSubjects returns the sorted subjects of the waiting messages of a kind. The generation
// changes whenever a message comes or goes.
func (q *Queue) MessageSubjects(kind MessageKind) (generation uint64, subjects []string) {
	return q.messages.subjects(kind)
}

// keepMessage takes note of a message in this node's journal whose note is given; false: it is none.
func (q *Queue) keepMessage(key journal.Key, note []byte, due time.Time) bool {
	kind, subject, ok := parseMessageNote(note)
	if ok {
		q.messages.add(Message{key: key, kind: kind, subject: subject, since: q.cfg.Now(), due: due})
	}
	return ok
}

// ReadMessage returns the bytes of a journalled message.
func (q *Queue) ReadMessage(key journal.Key) ([]byte, error) {
	return readMessage(q.store.Journal(), key)
}

func readMessage(j *journal.Journal, key journal.Key) ([]byte, error) {
	o, err := j.OpenObject(key)
	if err != nil {
		return nil, err
	}
	defer o.Close()
	if o.Size() > messageBytesMax {
		return nil, fmt.Errorf("%w: a message of %d bytes", status.ErrLimit, o.Size())
	}
	var b bytes.Buffer
	_, err = o.WriteTo(&b)
	return b.Bytes(), err
}

// messageLoop brings messages to the catalog until it has decided on them.
func (q *Queue) messageLoop(ctx context.Context) {
	const name = "add messages to the catalog"
	pause := OfferEvery
	for {
		q.messages.holdReports(q.pending.hasEarly())
		list, next := q.messages.due(q.cfg.Now(), messagesAtOnce)
		if len(list) == 0 {
			if next.IsZero() { // no message waits
				q.unreadMessages = readFailure{}
				q.cfg.Ring.Jobs().Report(ctx, name, nil)
			}
			wait := time.NewTimer(untilNext(q.cfg.Now(), next))
			select {
			case <-ctx.Done():
			case <-q.messages.wake:
			case <-wait.C:
			}
			wait.Stop()
			if ctx.Err() != nil {
				return
			}
			continue
		}
		err := q.offerMessages(ctx, list)
		q.cfg.Ring.Jobs().Report(ctx, name, cmp.Or(err, q.unreadMessages.recent(q.cfg.Now())))
		if err == nil {
			pause = OfferEvery
			continue
		}
		if ctx.Err() != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		pause = min(2*pause, offerRetryMax)
	}
}

func untilNext(now, next time.Time) time.Duration {
	if next.IsZero() {
		return time.Hour
	}
	return max(next.Sub(now), time.Millisecond)
}

// offerMessages proposes what the catalog does not have yet.
func (q *Queue) offerMessages(ctx context.Context, list []*Message) error {
	var commands []catalog.Command
	var offered []*Message
	var unread []*Message
	var lasts []int // for each offered message, the place of its last command
	size := 0
	for _, m := range list {
		if size >= offerMessageBytes {
			break
		}
		if slices.ContainsFunc(unread, m.follows) {
			continue
		}
		own, bytes, err := q.commandsOf(ctx, m)
		var refused syscall.Errno
		switch {
		case err != nil && ctx.Err() != nil:
			return err
		case errors.As(err, &refused) && !errors.Is(err, journal.ErrCorrupt): // which says nothing of the message
			q.cfg.Log.Error("journalled message cannot be read now; retrying", "err", err)
			q.unreadMessages = readFailure{err, q.cfg.Now().Add(offerRetryMax)}
			unread = append(unread, m)
			q.messages.postpone(m, q.cfg.Now().Add(offerRetryMax))
		case err != nil:
			q.cfg.Log.Error("journalled message cannot be read; its other holder offers it", "err", err)
			q.messages.settle(m, err)
		case len(own) == 0:
			q.settleMessage(m, nil)
		default:
			commands, offered = append(commands, own...), append(offered, m)
			lasts, size = append(lasts, len(commands)-1), size+bytes
		}
	}
	if len(commands) == 0 {
		return nil
	}
	// A proposal would wait for a leader, and then overtake a report that was filed meanwhile.
	if slices.ContainsFunc(offered, (*Message).isReport) {
		if err := q.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout+time.Duration(size>>20)*offerTimePerMiB)
	defer cancel()
	results, index, err := q.catalog.Do(ctx, q.cfg.Ring.AsNode(), commands...)
	if err != nil {
		return err
	}
	if err := q.catalog.WaitApplied(ctx, index); err != nil {
		return err
	}
	for i, m := range offered {
		result := results[lasts[i]]
		switch {
		case errors.Is(result.Err(), catalog.ErrUnknownCommand): // a catalog that stopped decides nothing
			return result.Err()
		case m.kind == MessageHL7 && result.Code == catalog.CodeRaced: // a repeat was first
			q.settleMessage(m, nil)
		default:
			q.settleMessage(m, result.Err())
		}
	}
	return nil
}

// commandsOf returns the commands that bring a message to the catalog, and the size of the message.
// There are none if the catalog has it.
func (q *Queue) commandsOf(ctx context.Context, m *Message) (commands []catalog.Command, size int, err error) {
	body, err := q.ReadMessage(m.key)
	if err != nil {
		return nil, 0, err
	}
	if m.kind == MessageHL7 {
		commands, err = q.recordCommands(ctx, m, body)
		return commands, len(body), err
	}
	command, err := q.commandOf(ctx, m, body)
	if command == nil {
		return nil, 0, err
	}
	return []catalog.Command{command}, len(body), err
}

// commandOf returns what is to be proposed for a message, nil when the catalog has it.
func (q *Queue) commandOf(ctx context.Context, m *Message, body []byte) (catalog.Command, error) {
	if m.kind == MessageCommitment {
		return q.commitmentCommand(ctx, body)
	}
	if m.kind != MessagePerformed {
		return nil, fmt.Errorf("%w: kind %d of a message", status.ErrUnsupported, m.kind)
	}
	c, err := catalog.DecodePerformed(body)
	if err != nil {
		return nil, err
	}
	if known, err := q.catalog.HasPerformed(ctx, c.SOPInstanceUID, c.ID); known || err != nil {
		return nil, err
	}
	return c, nil
}

// settleMessage lets go of a message that the catalog has decided on.
func (q *Queue) settleMessage(m *Message, err error) {
	if err != nil {
		q.cfg.Log.Warn("journalled message arrived too late to be applied", "kind", m.kind, "err", err)
	}
	q.store.Journal().Release(m.key)
	q.messages.settle(m, err)
}

// commitmentCommand returns the command of a journalled request, nil when the catalog has applied it at some time.
func (q *Queue) commitmentCommand(ctx context.Context, entry []byte) (catalog.Command, error) {
	batch, err := catalog.DecodeNote(entry)
	if err != nil {
		return nil, err
	}
	if len(batch.Commands) != 1 {
		return nil, fmt.Errorf("%w: not one command in a message", status.ErrMalformed)
	}
	c, ok := batch.Commands[0].(catalog.CommitmentRequest)
	if !ok {
		return nil, fmt.Errorf("%w: no commitment request in its message", status.ErrMalformed)
	}
	if known, err := q.catalog.CommitmentKnown(ctx, c.ID); known || err != nil {
		return nil, err
	}
	return c, nil
}
