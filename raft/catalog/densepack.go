package catalog

import (
	"context"
	"fmt"
	"slices"

	"osteon/erasure/dense"
	"osteon/erasure/place"
)

const (
	// EditionDense is the edition from which a pack may be dense.
	EditionDense = 6

	// densePackVersion is compressedPackVersion, followed by the fields of Density.
	densePackVersion = 3

	numberSparePack commandNumber = 69
	spareVersion    byte          = 1

	metaDenseSaved = "dense saved" // the sum of Density.DenseSaved
)

// Density says whether a pack is dense, or why it is not.
type Density struct {
	// Dense packs give each version as a plain copy, whose SealEntry lies beyond PlainBytes. All their
	// versions count as Containers.
	Dense bool
	// DenseSaved is how many more bytes the versions took before their pack was dense. It is 0 if a
	// restore has adopted the pack.
	DenseSaved int64
	// Spared is set once a dense form was found to save too little: DenseGain percent.
	Spared    bool
	DenseGain uint8
}

func (d Density) append(b []byte) []byte {
	return append(appendInt(append(b, bit(d.Dense)), d.DenseSaved), bit(d.Spared), d.DenseGain)
}

func decodeDensity(d *decoder) Density {
	return Density{d.byte() == 1, d.int(), d.byte() == 1, d.byte()}
}

func (c Seal) isDense() bool {
	return slices.ContainsFunc(c.Entries, func(e SealEntry) bool { return e.Offset >= dense.Base })
}

func (c Seal) edition() int {
	if c.isDense() {
		return EditionDense
	}
	return 1
}

// markDense completes the row of a new dense pack. before is the space that its versions took.
func (s *state) markDense(p *Pack, c *Seal, before int64) error {
	p.Dense, p.Containers, p.SavedBytes = true, p.Instances, -p.ManifestOffset
	for _, e := range c.Entries {
		p.SavedBytes += e.Size
	}
	p.DenseSaved = max(0, before-p.PlainBytes)
	return s.countDenseSaved(p.DenseSaved)
}

func (s *state) countDenseSaved(bytes int64) error {
	if bytes == 0 {
		return nil
	}
	n, err := s.count(metaDenseSaved)
	s.setCount(metaDenseSaved, n+uint64(bytes))
	return err
}

// undenseBytes returns about how much of a pack its remaining versions would take if it were not dense.
func (p *oldPack) undenseBytes() int64 {
	const whole = 1024
	var left int64
	for i := range p.members {
		left += p.members[i].in.Size
	}
	share := min(whole, left*whole/max(1, p.row.ReceivedBytes()-p.row.ManifestSize))
	return (p.row.PlainBytes + p.row.DenseSaved) * share / whole
}

// DenseSaved returns how many bytes the ring's dense packs save, before redundancy.
func DenseSaved(ctx context.Context, r *Reader) (bytes int64, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyMeta(metaDenseSaved))
		if row == nil || err != nil {
			return err
		}
		d := &decoder{b: row}
		bytes = int64(d.uint())
		return rowError("counter", d)
	})
	return bytes, err
}

// SparePack notes that a dense form would save only Gain percent of a pack, so that no node tries it
// again for nothing. It does nothing if the pack is gone.
type SparePack struct {
	Pack place.PackID
	Gain uint8
}

func (SparePack) number() commandNumber { return numberSparePack }
func (SparePack) edition() int          { return EditionDense }

func (c SparePack) check() error {
	if c.Gain > 100 {
		return invalid("SparePack.Gain", "want 0 to 100")
	}
	return nil
}

// append writes: version u8 | pack [16] | gain u8
func (c SparePack) append(b []byte, _ *blobWriter) []byte {
	return append(append(append(b, spareVersion), c.Pack[:]...), c.Gain)
}

func decodeSparePack(d *decoder) (Command, error) {
	if v := d.byte(); v != spareVersion && !d.bad {
		return nil, fmt.Errorf("%w: version %d of sparing a pack", ErrUnknownCommand, v)
	}
	var c SparePack
	d.fixed(c.Pack[:])
	c.Gain = d.byte()
	return c, nil
}

func (c SparePack) applyTo(s *state) (Result, error) {
	pack, key, err := s.packByID(c.Pack)
	if pack == nil || err != nil || pack.Dense {
		return Result{}, err
	}
	pack.Spared, pack.DenseGain = true, c.Gain
	s.set(key, pack.encode())
	return Result{}, nil
}
