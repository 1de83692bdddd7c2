package offsite

import (
	"context"
	"path"
	"slices"

	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
)

// A sought encode is one whose data shards a listing counts.
type sought struct {
	// bytes is the size of each shard. It is zero for an encode that the ring has given up.
	bytes         int64
	shards, found int
}

func (s *sought) whole() bool { return s.found >= s.shards }

// A rewrittenStudy has packs in the ring, and had others that the copy may still have.
type rewrittenStudy struct {
	uid           string
	earlier, live []*sought
}

// EarlierOnly returns the studies of which the copy has a pack that the ring has given up, and lacks
// one that the ring has now. A restore from the copy needs the keys of those earlier packs. It lists
// the whole copy if any study has had other packs.
func (c *Copier) EarlierOnly(ctx context.Context) (uids []string, _ error) {
	if c.to() == nil {
		return nil, nil
	}
	studies, encodes, err := c.rewrittenStudies(ctx)
	if len(studies) == 0 || err != nil {
		return nil, err
	}
	for all, err := range c.to().ListVersions(ctx, copiedShards+"/") {
		if err != nil {
			return nil, err
		}
		name, ok := shard.NameOf(path.Base(all[0].Name))
		s := encodes[name.Encode]
		if !ok || s == nil || name.Index >= s.shards || objectName(name) != all[0].Name {
			continue
		}
		if slices.ContainsFunc(bucket.WithContent(all), func(v bucket.Version) bool { return s.bytes == 0 || v.Size == s.bytes }) {
			s.found++
		}
	}
	for _, s := range studies {
		if slices.ContainsFunc(s.earlier, (*sought).whole) && slices.ContainsFunc(s.live, func(p *sought) bool { return !p.whole() }) {
			uids = append(uids, s.uid)
		}
	}
	return uids, c.mounted(ctx) // an unmounted share lists nothing
}

// rewrittenStudies returns the studies that have had other packs, and all their encodes.
func (c *Copier) rewrittenStudies(ctx context.Context) (studies []*rewrittenStudy, encodes map[place.EncodeID]*sought, _ error) {
	left, err := c.cfg.Catalog.LeftInCopies(ctx)
	if left = slices.DeleteFunc(left, func(l catalog.LeftInCopy) bool { return l.Erased }); len(left) == 0 || err != nil {
		return nil, nil, err
	}
	byHash, encodes := map[[32]byte]*rewrittenStudy{}, map[place.EncodeID]*sought{}
	for _, l := range left {
		if byHash[l.Study] == nil {
			byHash[l.Study] = &rewrittenStudy{}
		}
		encodes[l.Encode] = &sought{shards: l.Shards}
		byHash[l.Study].earlier = append(byHash[l.Study].earlier, encodes[l.Encode])
	}
	for p, err := range c.cfg.Catalog.AllPacks(ctx) {
		if err != nil {
			return nil, nil, err
		}
		s := byHash[c.cfg.Catalog.UIDHash(p.Study)]
		if s == nil {
			continue
		}
		if len(s.live) == 0 {
			s.uid, studies = p.Study, append(studies, s)
		}
		encodes[p.Encode] = &sought{bytes: shardBytes(p), shards: p.Geometry.K}
		s.live = append(s.live, encodes[p.Encode])
	}
	return studies, encodes, nil
}
