package erasure

import (
	"cmp"
	"time"

	"osteon/erasure/journal"
	"osteon/erasure/room"
)

const (
	// hotPercent is how much of the disk hot copies take by default.
	hotPercent = 20
	// hotInstancesDefault bounds the index in memory, some 80 bytes each, and the time of a start.
	hotInstancesDefault = 200_000
	hotAgeDefault       = 90 * 24 * time.Hour
	// hotBytesUnknown is for a disk that does not tell its size.
	hotBytesUnknown = 2 << 30
)

// HotAllowed returns how many bytes the hot copies and the read cache together may take now.
func (s *Store) HotAllowed() int64 {
	free, total, err := s.cfg.Free()
	known := err == nil && total > 0
	allowed := s.cfg.Journal.HotBytes
	switch {
	case allowed == 0 && known:
		allowed = total / 100 * hotPercent
	case allowed == 0:
		allowed = hotBytesUnknown
	}
	if lacking := (room.Disk{Free: free, Total: total, IsFirst: true}).HotExcess(); known && lacking > 0 {
		allowed = max(0, min(allowed, s.journal.Stats().HotBytes+s.cache.Bytes()-lacking))
	}
	return allowed
}

// Evict removes the hot copies and the cached ranges that have to go, those first that were not read
// for longest. It also removes the journal records that are no longer needed.
func (s *Store) Evict() error {
	both, limits := s.HotAllowed(), s.cfg.Journal
	since := s.cfg.Now().Add(-cmp.Or(limits.HotAge, hotAgeDefault))
	s.cache.shelf.Trim(s.cache.Allowed(), since)
	return s.journal.EvictTo(journal.Keep{
		Bytes: max(0, both-s.cache.Bytes()), Objects: cmp.Or(limits.HotInstances, hotInstancesDefault), Since: since,
	})
}
