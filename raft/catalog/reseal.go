package catalog

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"osteon/erasure/place"
	"osteon/erasure/plant"
)

const numberReseal commandNumber = 25

// tableDead has what was deleted from packs of which something is left: pack number -> versions, bytes.
const tableDead table = 0x94

// Reseal announces an encode that will take the place of packs of its study: a SealBegin whose versions are all that is left in
// them. The Seal of it lists the new pack and removes the old ones in one step, as long as nothing was deleted from them meanwhile.
// Nothing else about the versions changes. It is refused as SealBegin is, and with CodeRaced when a pack is gone or holds something else.
type Reseal struct {
	SealBegin
	Replaces []place.PackID // 1 to MaxReplaced
}

func (Reseal) number() commandNumber { return numberReseal }

func (c Reseal) check() error {
	if len(c.Replaces) == 0 || len(c.Replaces) > MaxReplaced {
		return invalid("Reseal.Replaces", "want 1 to MaxReplaced packs")
	}
	for i, id := range c.Replaces {
		if id.IsZero() || id == c.Pack || slices.Contains(c.Replaces[:i], id) {
			return invalid("Reseal.Replaces", "want other packs than the new one, each once")
		}
	}
	return c.SealBegin.check()
}

func (c Reseal) append(b []byte, w *blobWriter) []byte {
	return appendPacks(c.SealBegin.append(b, w), c.Replaces)
}

func decodeReseal(d *decoder) Reseal {
	return Reseal{SealBegin: decodeSealBegin(d), Replaces: decodePacks(d)}
}

func appendPacks(b []byte, packs []place.PackID) []byte {
	b = appendUint(b, uint64(len(packs)))
	for i := range packs {
		b = append(b, packs[i][:]...)
	}
	return b
}

func decodePacks(d *decoder) []place.PackID {
	packs := make([]place.PackID, d.count(MaxReplaced))
	for i := range packs {
		d.fixed(packs[i][:])
	}
	return packs
}

// reseal applies a Reseal.
func (s *state) reseal(c Reseal) (Result, error) {
	return s.beginEncode(&c.SealBegin, c.Replaces, func() (Result, error) {
		versions := make([]SealEntry, len(c.Versions))
		for i, v := range c.Versions {
			versions[i].Version = v
		}
		_, refusal, err := s.replaced(c.Study, c.Replaces, versions)
		return refusal, err
	})
}

// oldPack is a pack that a new one takes the place of, with what is left in it.
type oldPack struct {
	seq     uint32
	row     *packRow
	members []member
}

// replaced returns packs of a study, or why entries are not exactly what is left in them.
func (s *state) replaced(study string, packs []place.PackID, entries []SealEntry) ([]oldPack, Result, error) {
	wanted := make(map[VersionID]bool, len(entries))
	for i := range entries {
		wanted[entries[i].Version] = true
	}
	var all []oldPack
	for _, id := range packs {
		row, err := s.get(keyID(tablePackID, id))
		if err != nil {
			return nil, Result{}, err
		}
		if row == nil {
			return nil, refuse(CodeRaced, "a pack that it would replace is gone"), nil
		}
		seq, n := binary.Uvarint(row)
		if n <= 0 {
			return nil, Result{}, s.fault(fmt.Errorf("%w row of pack %s", ErrMalformed, id))
		}
		old := oldPack{seq: uint32(seq)}
		if old.row, err = s.sealed.pack(old.seq); err != nil {
			return nil, Result{}, s.fault(err)
		}
		if old.row.Study != study {
			return nil, refuse(CodeInvalid, "a pack that it would replace is of another study"), nil
		}
		if old.members, err = s.left(old.seq, old.row); err != nil {
			return nil, Result{}, err
		}
		for i := range old.members {
			v := old.members[i].in.Version
			if !wanted[v] {
				return nil, refuse(CodeRaced, "the packs that it would replace hold something else"), nil
			}
			delete(wanted, v)
		}
		all = append(all, old)
	}
	if len(wanted) > 0 && !plant.Is(plant.ResealNotCompared) {
		return nil, refuse(CodeRaced, "a version is no longer in the packs that it would replace"), nil
	}
	return all, Result{}, nil
}

// left returns the versions of a pack that were not deleted.
func (s *state) left(seq uint32, pack *packRow) (all []member, err error) {
	for _, first := range pack.firsts {
		t, err := s.sealed.table(seq, first)
		if err != nil {
			return nil, s.fault(err)
		}
		for i := range t.versions {
			if v := &t.versions[i]; !v.gone() {
				all = append(all, member{in: v.in, served: v.served, number: v.number, at: hashPlace{seq, first + uint32(i)}})
			}
		}
	}
	return all, nil
}

// takeReplaced takes what is left in the packs that an encode replaces out of them, and removes them. It returns the versions to seal,
// or why they may not be sealed any more.
func (s *state) takeReplaced(row *encodeRow, entries []SealEntry) ([]sealedVersion, Result, error) {
	old, refusal, err := s.replaced(row.Study, row.Replaces, entries)
	if err != nil || refusal.Code != CodeOK {
		return nil, refusal, err
	}
	at := make(map[VersionID]SealEntry, len(entries))
	for _, e := range entries {
		at[e.Version] = e
	}
	versions := make([]sealedVersion, 0, len(entries))
	for _, p := range old {
		row.undenseBytes += p.undenseBytes()
		for i := range p.members {
			m := &p.members[i]
			if err := s.removePlaces(m); err != nil {
				return nil, Result{}, err
			}
			versions = append(versions, sealedVersion{in: m.in, number: m.number, served: m.served, entry: at[m.in.Version]})
		}
		if err := s.removePack(row.Study, p.seq, p.row, "sealed anew"); err != nil {
			return nil, Result{}, err
		}
	}
	return versions, Result{}, nil
}

// noteDead adds versions that were deleted to what is counted of their packs, from the edition on that counts them.
func (s *state) noteDead(members []member) error {
	if counts, err := s.reached(2); !counts || err != nil {
		return err
	}
	for i := range members {
		if members[i].row != nil {
			continue
		}
		key := keyDead(members[i].at.seq)
		row, err := s.get(key)
		if err != nil {
			return err
		}
		dead, err := decodeDead(row)
		if err != nil {
			return s.fault(err)
		}
		s.set(key, appendDead(nil, Dead{Versions: dead.Versions + 1, Bytes: dead.Bytes + members[i].in.Size}))
	}
	return nil
}

func keyDead(seq uint32) []byte { return binary.BigEndian.AppendUint32(keyOf(tableDead), seq) }

// Dead is what was deleted of a pack and still takes space in its shards.
type Dead struct {
	Versions int
	Bytes    int64 // of their data sets as received; compare it with Pack.ReceivedBytes
}

func appendDead(b []byte, dead Dead) []byte {
	return appendInt(appendUint(append(b, rowVersion), uint64(dead.Versions)), dead.Bytes)
}

func decodeDead(b []byte) (dead Dead, err error) {
	if b == nil {
		return dead, nil
	}
	d := &decoder{b: b}
	d.version(rowVersion)
	dead.Versions, dead.Bytes = d.size(MaxPackVersions), d.int()
	return dead, rowError("dead versions", d)
}

// StudyPack is a pack with its share of what was deleted.
type StudyPack struct {
	Pack
	Dead Dead
}

// PackedStudies returns the packs of the studies of up to max packs that were sealed after the one numbered pack, by study, each study
// once, and the number of the last pack looked at; pack itself when there is none. A study comes with its first pack.
func (r *Reader) PackedStudies(ctx context.Context, pack uint32, max int) (studies [][]StudyPack, last uint32, err error) {
	last = pack
	err = r.read(ctx, func(v *view) error {
		c, err := v.scan(keyPack(pack), after(keyOf(tablePack)), false)
		if err != nil {
			return err
		}
		defer c.close()
		for max > 0 && c.next() {
			seq := binary.BigEndian.Uint32(c.key[len(c.key)-4:])
			if seq == pack {
				continue
			}
			last = seq
			max--
			row, err := decodePackRow(c.value)
			if err != nil {
				return err
			}
			study, err := v.studyRow(row.Study)
			if err != nil {
				return err
			}
			if study == nil || len(study.packs) == 0 || study.packs[0].seq != seq {
				continue
			}
			packs, err := v.studyPacks(study)
			if err != nil {
				return err
			}
			studies = append(studies, packs)
		}
		return c.err
	})
	return studies, last, err
}

// StudyPacks returns the packs of a study in the order of sealing, with what was deleted of them.
func (r *Reader) StudyPacks(ctx context.Context, study string) (packs []StudyPack, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.studyRow(study)
		if row == nil || err != nil {
			return err
		}
		packs, err = v.studyPacks(row)
		return err
	})
	return packs, err
}

func (v *view) studyPacks(study *studyRow) (packs []StudyPack, err error) {
	for _, p := range study.packs {
		row, err := v.sealed.pack(p.seq)
		if err != nil {
			return nil, err
		}
		value, err := v.get(keyDead(p.seq))
		if err != nil {
			return nil, err
		}
		dead, err := decodeDead(value)
		if err != nil {
			return nil, err
		}
		packs = append(packs, StudyPack{Pack: row.Pack, Dead: dead})
	}
	return packs, nil
}
