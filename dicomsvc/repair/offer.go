package repair

import (
	"maps"
	"slices"

	"osteon/erasure/place"
)

// OfferDamaged calls mend for each local shard that is known to be damaged, and forgets those for
// which it returns true. It serves offsite.Copier.CopyBack.
func (p *Scrubber) OfferDamaged(mend func(pack place.PackID, index int) bool) {
	p.mu.Lock()
	damaged := slices.Collect(maps.Keys(p.damaged))
	p.mu.Unlock()
	for _, key := range damaged {
		if mend(key.pack, key.index) {
			p.mu.Lock()
			p.unlist(key)
			p.mu.Unlock()
		}
	}
}
