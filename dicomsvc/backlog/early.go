package backlog

import (
	"time"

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

// noteEarly remembers an item if it is from EarlySender. The caller holds the mutex.
func (s *pendingSet) noteEarly(item *catalog.AddItem) {
	if item.Instance.CallingAE != EarlySender {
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

// holdReports sets whether due leaves out the report messages.
func (s *messageSet) holdReports(held bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reportsHeld = held
}
