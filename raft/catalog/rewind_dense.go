package catalog

import (
	"context"
	"encoding/binary"
	"slices"

	"osteon/erasure/place"
)

// keepDense takes the packs that were made dense since. The restore would otherwise read each of them
// whole to adopt it. It still does that for a pack whose versions have changed. With an off-ring copy
// it does that for all, because only the old pack may have reached the copy.
func (w *Rewind) keepDense(ctx context.Context) error {
	able, err1 := w.s.reached(EditionDense)
	copies, err2 := w.n.keysWith(appendKeyPrefix(keyOf(tableSetting), SettingCopy))
	if err := firstError(err1, err2); !able || len(copies) > 0 || err != nil {
		return err
	}
	return w.diff(ctx, keyOf(tablePack), func(key, _, last []byte) error {
		if last == nil {
			return nil
		}
		pack, err := decodePackRow(last)
		if err != nil || !pack.Dense {
			return err
		}
		members, err := w.n.left(binary.BigEndian.Uint32(key[2:]), pack)
		if err != nil || len(members) != pack.Instances {
			return err
		}
		replaces, err := w.replacedBy(members)
		if len(replaces) == 0 || err != nil {
			return err
		}
		return w.adopt(pack, members, replaces)
	})
}

// replacedBy returns the packs of the earlier catalog that are gone, and that had exactly these versions.
func (w *Rewind) replacedBy(members []member) (ids []place.PackID, _ error) {
	versions := 0
	for _, m := range members {
		v, err := w.s.sealed.byVersion(m.in.Version)
		if v == nil || err != nil {
			return nil, err
		}
		if slices.Contains(ids, v.pack) {
			continue
		}
		old, key, err1 := w.s.packByID(v.pack)
		last, _, err2 := w.n.packByID(v.pack)
		if err := firstError(err1, err2); old == nil || last != nil || err != nil {
			return nil, err
		}
		left, err := w.s.left(binary.BigEndian.Uint32(key[2:]), old)
		if err != nil {
			return nil, err
		}
		ids, versions = append(ids, v.pack), versions+len(left)
	}
	if versions != len(members) || len(ids) > MaxReplaced {
		return nil, nil
	}
	return ids, nil
}

// adopt enters a pack of the newest catalog. After a refusal, the restore finds it on the disks.
func (w *Rewind) adopt(p *packRow, members []member, replaces []place.PackID) error {
	c := AdoptPack{
		Begin: SealBegin{
			Encode: p.Encode, Pack: p.ID, Study: p.Study, Sealer: p.Sealer, Geometry: p.Geometry, Placement: p.Placement,
			Generation: p.Generation, CellBytes: p.CellBytes, BlockBytes: p.BlockBytes,
		},
		Seal: Seal{
			Encode: p.Encode, StreamBytes: p.StreamBytes, PlainBytes: p.PlainBytes, Roots: p.Roots, WrappedKey: p.WrappedKey,
			ManifestOffset: p.ManifestOffset, ManifestSize: p.ManifestSize,
		},
		Replaces: replaces,
	}
	for _, m := range members {
		v, err := w.n.sealed.version(m.at)
		if err != nil {
			return err
		}
		entry := v.entry
		entry.Version = m.in.Version
		c.Begin.Versions, c.Seal.Entries = append(c.Begin.Versions, entry.Version), append(c.Seal.Entries, entry)
	}
	if result, err := w.s.apply(c); result.Code != CodeOK || err != nil {
		return err
	}
	return w.s.backdatePack(p.ID, p.SealedAt)
}
