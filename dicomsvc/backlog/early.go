package backlog

import (
	"context"
	"time"

	"osteon/dicomsvc/status"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// EarlySender is the calling AE title of a report that a node has filed without a quorum. Such
// objects reach the catalog before the node's report messages do. The ring then finds them when it
// applies those messages, and does not file the reports a second time.
const EarlySender = "OSTEON-ISLAND"

// earlyCheck is how often report messages look whether those objects still wait.
const earlyCheck = 250 * time.Millisecond

func (m *Message) isReport() bool {
	return m.kind == MessageHL7 && (m.subject == "ORU" || m.subject == "MDM")
}

func isEarly(item *catalog.AddItem) bool { return item.Instance.CallingAE == EarlySender }

// unlessFiled returns an early report, or drops it and returns nil if another node has filed the same
// message. Both objects have the UID that the message gives, but they differ in details such as the
// time of receipt. The caller has caught up with the ring.
func (q *Queue) unlessFiled(ctx context.Context, item *catalog.AddItem) (*catalog.AddItem, error) {
	known, err := q.catalog.Locate(ctx, item.Instance.SOPInstanceUID)
	if status.IsNotFound(err) {
		return item, nil
	}
	if err != nil || len(known) == 0 || !isReportClass(item.Instance.SOPClassUID) {
		return item, err
	}
	for i := range known {
		if known[i].Instance.Version == item.Version {
			return item, nil
		}
	}
	q.store.Journal().Drop(journal.Key(item.Version))
	return nil, nil
}

// isReportClass reports whether a SOP class is Basic Text SR, Encapsulated PDF or Encapsulated CDA.
func isReportClass(uid string) bool {
	const storage = "1.2.840.10008.5.1.4.1.1."
	return uid == storage+"88.11" || uid == storage+"104.1" || uid == storage+"104.2"
}

// noteEarly remembers an item if it is from EarlySender. The caller holds the mutex.
func (s *pendingSet) noteEarly(item *catalog.AddItem) {
	if !isEarly(item) {
		return
	}
	if s.earlyReports == nil {
		s.earlyReports = map[catalog.VersionID]bool{}
	}
	s.earlyReports[item.Version] = true
}

// hasEarly reports whether an item from EarlySender waits.
func (s *pendingSet) hasEarly() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for v := range s.earlyReports {
		if _, onDisk := s.overflow.numberOf(v); onDisk || s.entries[v] != nil {
			return true
		}
		delete(s.earlyReports, v)
	}
	return false
}

// holdReports sets whether due leaves out the report messages, and the HL7 messages after them.
func (s *messageSet) holdReports(held bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reportsHeld = held
}

// firstHeld returns the oldest report message that is held, or nil. The caller holds the mutex.
func (s *messageSet) firstHeld() (first *Message) {
	if !s.reportsHeld {
		return nil
	}
	for _, m := range s.waiting {
		if m.isReport() && (first == nil || m.since.Before(first.since)) {
			first = m
		}
	}
	return first
}
