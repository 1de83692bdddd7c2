package seal

import (
	"slices"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// unreadPacks remembers when a reseal last failed to read a pack. It is safe for concurrent use.
type unreadPacks struct {
	mu sync.Mutex
	at map[place.PackID]time.Time
}

func (u *unreadPacks) note(packs []place.PackID, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.at == nil || len(u.at) >= unreadMax {
		u.at = map[place.PackID]time.Time{}
	}
	for _, id := range packs {
		u.at[id] = now
	}
}

func (u *unreadPacks) hasLocked(id place.PackID, now time.Time) bool {
	at, failed := u.at[id]
	return failed && now.Sub(at).Abs() < unreadKept
}

// apart divides the packs of a study, so that a damaged one holds up no other. The first part has those
// that have not failed lately. Each other pack follows by itself, the oldest failure first.
func (u *unreadPacks) apart(packs []catalog.StudyPack, now time.Time) [][]catalog.StudyPack {
	u.mu.Lock()
	defer u.mu.Unlock()
	parts := make([][]catalog.StudyPack, 1)
	for i, p := range packs {
		if u.hasLocked(p.ID, now) {
			parts = append(parts, packs[i:i+1])
		} else {
			parts[0] = append(parts[0], p)
		}
	}
	slices.SortFunc(parts[1:], func(a, b []catalog.StudyPack) int { return u.at[a[0].ID].Compare(u.at[b[0].ID]) })
	return parts
}

// CannotRead reports whether this node is to reseal a pack, and has failed to read it.
func (s *Sealer) CannotRead(p *catalog.Pack) bool {
	s.unread.mu.Lock()
	failed := s.unread.hasLocked(p.ID, s.cfg.Now())
	s.unread.mu.Unlock()
	return (failed || s.cfg.Unrepairable(p)) && s.sealsHere(p.Study)
}
