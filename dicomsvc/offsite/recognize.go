package offsite

import (
	"context"
	"math"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// recognize rebuilds the records of a restored node from one listing of the copy. Without them, the
// whole archive would count as waiting, and new shards would queue behind it. The records name no
// version and are overdue, so the shards are verified whenever nothing waits.
func (c *Copier) recognize(ctx context.Context) error {
	if lacks, err := c.lacksRecords(ctx); !lacks || err != nil {
		return err
	}
	for all, err := range c.to().ListVersions(ctx, copiedShards+"/") {
		if err != nil {
			return err
		}
		p, i, err := c.packOfCopied(ctx, all[0].Name)
		if err != nil && !status.IsNotFound(err) {
			return err
		}
		if p == nil || !anyFits(all, p) {
			continue
		}
		lacks, err := c.lacksRecord(p, i)
		if lacks {
			err = c.cfg.Local.SetCopied(p.Encode, i, c.id, c.cfg.Now().Add(-copySeen))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// lacksRecords reports whether this node has no record of a shard that was due long ago. In a
// large archive it takes a sample. A shard that the sample misses merely counts as waiting.
func (c *Copier) lacksRecords(ctx context.Context) (lacks bool, err error) {
	last, err := c.cfg.Catalog.LastPack(ctx)
	stride := max(samplePacks, uint64(last)/sampleRuns)
	for from := uint64(0); from < uint64(last) && !lacks && err == nil; from += stride {
		lacks, err = c.lacksRecordsAfter(ctx, uint32(from))
	}
	return lacks, err
}

func (c *Copier) lacksRecordsAfter(ctx context.Context, from uint32) (bool, error) {
	left := samplePacks
	before := c.cfg.Now().Add(-copyOverdue)
	for p, err := range c.cfg.Catalog.PacksBetween(ctx, from, math.MaxUint32) {
		if left--; err != nil || left < 0 || p.SealedAt.After(before) { // they come in the order of sealing
			return false, err
		}
		for i := range p.Geometry.K {
			if lacks, err := c.lacksRecord(p, i); lacks || err != nil {
				return lacks, err
			}
		}
	}
	return false, nil
}

func (c *Copier) lacksRecord(p *catalog.Pack, i int) (bool, error) {
	if c.cfg.Local == nil || p.Placement[i].Node != c.self {
		return false, nil
	}
	if seen, err := c.cfg.Local.Copied(p.Encode, i, c.id); !seen.IsZero() || err != nil {
		return false, err
	}
	_, vanished, err := c.cfg.Local.CopiedVersion(p.Encode, i, c.id)
	return !vanished && err == nil, err
}
