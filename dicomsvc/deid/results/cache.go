package results

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/status"
)

// A mapCache keeps the latest UID maps. Making a map reads every header of a patient's sent
// studies, and a derived series can bring a result for each of those headers.
type mapCache struct {
	mu     sync.Mutex
	recent []cachedMap // oldest first
}

type cachedMap struct {
	key       string
	originals map[string]string
}

func (c *mapCache) get(key string) map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.recent, func(m cachedMap) bool { return m.key == key }); i >= 0 {
		return c.recent[i].originals
	}
	return nil
}

func (c *mapCache) put(key string, originals map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.recent = append(c.recent, cachedMap{key, originals}); len(c.recent) > mapsCached {
		c.recent = slices.Delete(c.recent, 0, 1)
	}
}

// originalUIDs returns the UID map of all studies that left under the pseudonym, because a result
// may compare a study with an earlier one. A map stays good until one of the studies changes by
// anything but a result.
func (s *Service) originalUIDs(ctx context.Context, origin *project.Origin) (map[string]string, error) {
	key, stored := origin.Profile, []string(nil)
	for _, study := range origin.Studies {
		var count int
		var latest int64
		for l, err := range s.cfg.Catalog.Versions(ctx, study, "") {
			if status.IsNotFound(err) {
				break
			}
			if err != nil {
				return nil, err
			}
			if !Is(l.Instance.CallingAE) {
				count, latest = count+1, max(latest, l.Instance.ReceivedAt.UnixNano())
			}
		}
		if count > 0 {
			key, stored = key+fmt.Sprintf(" %s/%d/%d", study, count, latest), append(stored, study)
		}
	}
	if originals := s.maps.get(key); originals != nil {
		return originals, nil
	}
	originals, err := s.cfg.Projects.OriginalUIDs(ctx, origin.Profile, stored...)
	if err == nil {
		s.maps.put(key, originals)
	}
	return originals, err
}
