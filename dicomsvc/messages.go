package dicomsvc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// Messages are small things that peers are told are done before the ring has decided anything: they are journalled at two
// nodes as instances are (design P1, P2) and brought to the catalog afterwards, by either holder. The journal's object is a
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

// messageKind tells what a message is. Numbers are never given out again: journals hold them.
type messageKind byte

const (
	messagePerformed  messageKind = 1 // of a Modality Performed Procedure Step
	messageCommitment messageKind = 2 // a Storage Commitment request
)

// errMessage is returned for the note of a message where that of an instance was expected.
var errMessage = errors.New("a message and no instance")

func messageNote(kind messageKind, subject string) []byte {
	return append(append([]byte(messageMagic), messageVersion, byte(kind)), subject...)
}

// parseMessageNote reads a note; false: it is that of an instance, or of a newer program.
func parseMessageNote(note []byte) (kind messageKind, subject string, ok bool) {
	if len(note) < messageHead || string(note[:2]) != messageMagic || note[2] != messageVersion {
		return 0, "", false
	}
	return messageKind(note[3]), string(note[messageHead:]), true
}

// message is one that waits to be applied; its bytes are in the journal.
type message struct {
	key     journal.Key
	kind    messageKind
	subject string
	since   time.Time
	due     time.Time     // offered from then on
	putOff  bool          // it could not be read
	settled chan struct{} // closed when the catalog has decided
	err     error         // what it decided; read once settled is closed
}

// follows reports whether m must not be applied before another message: they are of one step, and m came later.
func (m *message) follows(other *message) bool {
	return m.kind == messagePerformed && other.kind == m.kind && other.subject == m.subject && !m.since.Before(other.since)
}

// messageSet holds the messages that wait.
type messageSet struct {
	mu sync.Mutex

	waiting    map[journal.Key]*message
	generation uint64 // of the set's content
	wake       chan struct{}
}

func (s *messageSet) init() {
	s.waiting = map[journal.Key]*message{}
	s.wake = make(chan struct{}, 1)
}

// add remembers a message and returns it, or the one that waits under the same key already.
func (s *messageSet) add(m message) *message {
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
func (s *messageSet) about(kind messageKind, subject string) []journal.Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	var found []*message
	for _, m := range s.waiting {
		if m.kind == kind && m.subject == subject {
			found = append(found, m)
		}
	}
	return keysByAge(found)
}

// subjects returns what messages of a kind wait about, and the generation of the set.
func (s *messageSet) subjects(kind messageKind) (generation uint64, subjects []string) {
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

func keysByAge(list []*message) []journal.Key {
	slices.SortFunc(list, func(a, b *message) int { return a.since.Compare(b.since) })
	keys := make([]journal.Key, len(list))
	for i, m := range list {
		keys[i] = m.key
	}
	return keys
}

// due returns up to max messages whose time has come, oldest first, and when the next one's comes; zero: none waits. None
// overtakes one of its step that was put off.
func (s *messageSet) due(now time.Time, max int) (list []*message, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var putOff []*message
	for _, m := range s.waiting {
		if !now.Before(m.due) {
			list = append(list, m)
			continue
		}
		if next.IsZero() || m.due.Before(next) {
			next = m.due
		}
		if m.putOff {
			putOff = append(putOff, m)
		}
	}
	list = slices.DeleteFunc(list, func(m *message) bool { return slices.ContainsFunc(putOff, m.follows) })
	slices.SortFunc(list, func(a, b *message) int { return a.since.Compare(b.since) })
	return list[:min(len(list), max)], next
}

// postpone puts a message off, and with it those that follow it.
func (s *messageSet) postpone(m *message, due time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m.due, m.putOff = due, true
}

// settle ends the wait of a message with what the catalog decided.
func (s *messageSet) settle(m *message, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting[m.key] == m {
		delete(s.waiting, m.key)
		s.generation++
		m.err = err
		close(m.settled)
	}
}

// journalMessage makes a message as durable as an acknowledged instance is and begins to bring it to the catalog. near
// chooses the partner. Errors: ErrResources, ErrFull, ErrDraining.
func (a *Archive) journalMessage(ctx context.Context, kind messageKind, subject, near string, body []byte) (*message, error) {
	if err := a.Ready(); err != nil {
		return nil, err
	}
	key := journal.Key(sha256.Sum256(append([]byte("osteon message 1\x00"), body...)))
	to := a.store.Begin(ctx, []byte(near))
	defer to.Abort()
	if _, err := to.Write(body); err != nil {
		return nil, storeError(err)
	}
	if _, err := to.Commit(ctx, key, messageNote(kind, subject)); err != nil {
		return nil, storeError(err)
	}
	now := a.cfg.Now()
	return a.messages.add(message{key: key, kind: kind, subject: subject, since: now, due: now}), nil
}

// keepMessage takes note of a message in this node's journal whose note is given; false: it is none.
func (a *Archive) keepMessage(key journal.Key, note []byte, due time.Time) bool {
	kind, subject, ok := parseMessageNote(note)
	if ok {
		a.messages.add(message{key: key, kind: kind, subject: subject, since: a.cfg.Now(), due: due})
	}
	return ok
}

// readMessage returns the bytes of a journalled message.
func (a *Archive) readMessage(key journal.Key) ([]byte, error) {
	o, err := a.store.Journal().OpenObject(key)
	if err != nil {
		return nil, err
	}
	defer o.Close()
	if o.Size() > messageBytesMax {
		return nil, fmt.Errorf("%w: a message of %d bytes", ErrLimit, o.Size())
	}
	var b bytes.Buffer
	_, err = o.WriteTo(&b)
	return b.Bytes(), err
}

// messageLoop brings messages to the catalog until it has decided on them.
func (a *Archive) messageLoop(ctx context.Context) {
	pause := offerEvery
	for {
		list, next := a.messages.due(a.cfg.Now(), messagesAtOnce)
		if len(list) == 0 {
			wait := time.NewTimer(untilNext(a.cfg.Now(), next))
			select {
			case <-ctx.Done():
			case <-a.messages.wake:
			case <-wait.C:
			}
			wait.Stop()
			if ctx.Err() != nil {
				return
			}
			continue
		}
		err := a.offerMessages(ctx, list)
		if err == nil {
			pause = offerEvery
			continue
		}
		if ctx.Err() != nil {
			return
		}
		a.cfg.Log.Warn("messages not brought to the catalog, will be repeated", "waiting", len(list), "err", err)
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
func (a *Archive) offerMessages(ctx context.Context, list []*message) error {
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	var commands []catalog.Command
	var offered []*message
	var unread []*message
	for _, m := range list {
		if slices.ContainsFunc(unread, m.follows) {
			continue
		}
		command, err := a.commandOf(ctx, m)
		var refused syscall.Errno
		switch {
		case err != nil && ctx.Err() != nil:
			return err
		case errors.As(err, &refused) && !errors.Is(err, journal.ErrCorrupt): // which says nothing of the message
			a.cfg.Log.Error("journalled message cannot be read now, will be tried again", "err", err)
			unread = append(unread, m)
			a.messages.postpone(m, a.cfg.Now().Add(offerRetryMax))
		case err != nil:
			a.cfg.Log.Error("journalled message cannot be read; its other holder offers it", "err", err)
			a.messages.settle(m, err)
		case command == nil:
			a.settleMessage(m, nil)
		default:
			commands, offered = append(commands, command), append(offered, m)
		}
	}
	if len(commands) == 0 {
		return nil
	}
	results, index, err := a.catalog.Do(ctx, Principal{Kind: PrincipalNode, Node: a.cfg.Self}, commands...)
	if err != nil {
		return err
	}
	if err := a.catalog.WaitApplied(ctx, index); err != nil {
		return err
	}
	for i, m := range offered {
		if errors.Is(results[i].Err(), catalog.ErrUnknownCommand) { // a catalog that stopped decides nothing
			return results[i].Err()
		}
		a.settleMessage(m, results[i].Err())
	}
	return nil
}

// commandOf returns what is to be proposed for a message, nil when the catalog has it.
func (a *Archive) commandOf(ctx context.Context, m *message) (catalog.Command, error) {
	body, err := a.readMessage(m.key)
	if err != nil {
		return nil, err
	}
	if m.kind == messageCommitment {
		return a.commitmentCommand(ctx, body)
	}
	if m.kind != messagePerformed {
		return nil, fmt.Errorf("%w: kind %d of a message", ErrUnsupported, m.kind)
	}
	c, err := catalog.DecodePerformed(body)
	if err != nil {
		return nil, err
	}
	if known, err := a.catalog.HasPerformed(ctx, c.SOPInstanceUID, c.ID); known || err != nil {
		return nil, err
	}
	return c, nil
}

// settleMessage lets go of a message that the catalog has decided on.
func (a *Archive) settleMessage(m *message, err error) {
	if err != nil {
		a.cfg.Log.Warn("message came too late", "kind", m.kind, "err", err)
	}
	a.store.Journal().Release(m.key)
	a.messages.settle(m, err)
}
