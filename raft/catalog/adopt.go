package catalog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"osteon/erasure/place"
)

const (
	// SettingRestoring exists from a restore in place until an admin ends it. Meanwhile the catalog
	// deletes nothing and begins no key epoch.
	SettingRestoring = "ring/restoring"

	restoringDetail = "the ring is being restored; end that first with osteon restore finish"

	numberAdoptPack commandNumber = 65

	adoptVersion      = 1
	adoptAgainVersion = 2
)

func (s *state) restoring() (bool, error) {
	row, err := s.get(keyText(tableSetting, SettingRestoring))
	return row != nil, err
}

// Restoring reports whether a restore in place is under way. It also returns true if that cannot be read.
func (c *Catalog) Restoring() bool {
	db, err := c.use()
	if err != nil {
		return true
	}
	defer db.release()
	row, err := readKey(db, keyText(tableSetting, SettingRestoring))
	return row != nil || err != nil
}

// AdoptPack records a pack whose shards exist although the catalog has lost its seal. It takes those of
// its versions that are unsealed, or in one of the packs that it replaces. It is refused with CodeRaced
// if there is no such version.
type AdoptPack struct {
	Begin SealBegin
	Seal  Seal
	// Replaces lists packs that were resealed into this one. What it lacks of them had been deleted.
	Replaces []place.PackID
	// FirstSealed is set for a pack that the ring had replaced, and whose successor is lost. Replaces
	// then names that successor. Only a restore may do that, because no node removes shards meanwhile.
	FirstSealed time.Time
}

func (AdoptPack) number() commandNumber { return numberAdoptPack }
func (AdoptPack) edition() int          { return EditionBackup }

func (c AdoptPack) check() error {
	named := func(v VersionID, e SealEntry) bool { return v == e.Version }
	if c.Begin.Encode != c.Seal.Encode || len(c.Seal.Roots) != len(c.Begin.Placement) || !slices.EqualFunc(c.Begin.Versions, c.Seal.Entries, named) {
		return invalid("AdoptPack", "want a Seal that fits its SealBegin")
	}
	if len(c.Replaces) > 0 {
		return firstError(Reseal{c.Begin, c.Replaces}.check(), c.Seal.check())
	}
	return firstError(c.Begin.check(), c.Seal.check())
}

// append writes: version u8 | SealBegin | Seal | packs | FirstSealed, in version 2
func (c AdoptPack) append(b []byte, w *blobWriter) []byte {
	body := func(version byte) []byte {
		return appendPacks(c.Seal.append(c.Begin.append(append(b, version), w), w), c.Replaces)
	}
	if c.FirstSealed.IsZero() {
		return body(adoptVersion)
	}
	return appendTime(body(adoptAgainVersion), c.FirstSealed)
}

func decodeAdoptPack(d *decoder) (Command, error) {
	v := d.byte()
	if v != adoptVersion && v != adoptAgainVersion && !d.bad {
		return nil, fmt.Errorf("%w: adoption version %d", ErrUnknownCommand, v)
	}
	c := AdoptPack{Begin: decodeSealBegin(d), Seal: decodeSeal(d), Replaces: decodePacks(d)}
	if v == adoptAgainVersion {
		c.FirstSealed = d.time()
	}
	return c, nil
}

func (c AdoptPack) applyTo(s *state) (Result, error) {
	known, err1 := s.encodeRow(c.Seal.Encode)
	pack, _, err2 := s.packByID(c.Begin.Pack)
	stale, err3 := s.staleKey(c.Seal.WrappedKey)
	restoring, err4 := s.restoring()
	isAgain := !c.FirstSealed.IsZero()
	switch err := firstError(err1, err2, err3, err4); {
	case err != nil || known != nil && known.State == EncodeSealed:
		return Result{}, err
	case isAgain && !restoring:
		return refuse(CodeRaced, "the restore has ended"), nil
	case pack != nil || known != nil && known.State == EncodeSuperseded && !isAgain:
		return refuse(CodeRaced, "the pack was sealed before"), nil
	case stale.Code != CodeOK:
		return stale, nil
	}
	versions, err := c.take(s)
	if len(versions) == 0 || err != nil {
		return refuse(CodeRaced, "other packs have all of its versions"), err
	}
	s.delete(keyID(tableEncode, c.Seal.Encode))
	s.keepInCopies(c.Begin.Study, c.Seal.Encode)
	_, err1 = s.beginEncode(&c.Begin, nil, func() (Result, error) { return Result{}, nil })
	row, err2 := s.encodeRow(c.Seal.Encode)
	if err := firstError(err1, err2); err != nil {
		return Result{}, err
	}
	if err := s.finishSeal(row, &c.Seal, versions); err != nil || !isAgain {
		return Result{}, err
	}
	return Result{}, s.backdatePack(c.Begin.Pack, c.FirstSealed)
}

// backdatePack gives an adopted pack the time of its first seal. That time tells whether a key rotation
// came after the pack.
func (s *state) backdatePack(id place.PackID, sealed time.Time) error {
	pack, key, err := s.packByID(id)
	if pack != nil {
		pack.SealedAt = sealed
		s.set(key, pack.encode())
	}
	return err
}

// PackRows returns a RowFunc that passes on the packs among the rows of a backup.
func PackRows(take func(*Pack)) RowFunc {
	prefix := keyOf(tablePack)
	return func(key, value []byte) error {
		if value == nil || !bytes.HasPrefix(key, prefix) {
			return nil
		}
		row, err := decodePackRow(bytes.Clone(value))
		if err == nil {
			take(&row.Pack)
		}
		return err
	}
}

// take removes the pack's versions from where the catalog has them now.
func (c AdoptPack) take(s *state) ([]sealedVersion, error) {
	row, entries := &encodeRow{EncodeRecord: EncodeRecord{Study: c.Begin.Study}}, map[VersionID]SealEntry{}
	var unsealed, resealed []SealEntry
	var gone []member
	for _, e := range c.Seal.Entries {
		key, _, err := s.sealable(e.Version, row.Study)
		if err != nil {
			return nil, err
		}
		if entries[e.Version] = e; key != nil {
			unsealed = append(unsealed, e)
		}
	}
	for _, id := range c.Replaces {
		old, key, err := s.packByID(id)
		if err != nil {
			return nil, err
		}
		if old == nil || old.Study != row.Study {
			continue
		}
		members, err := s.left(binary.BigEndian.Uint32(key[2:]), old)
		if err != nil {
			return nil, err
		}
		deleted := slices.DeleteFunc(members, func(m member) bool {
			e, kept := entries[m.in.Version]
			if kept {
				resealed = append(resealed, e)
			}
			return kept
		})
		if len(deleted) < len(members) {
			row.Replaces = append(row.Replaces, id)
		}
		gone = append(gone, deleted...)
	}
	if len(gone) > 0 && len(unsealed)+len(resealed) > 0 { // a refusal changes nothing
		if err := firstError(s.removeResealedAway(row.Study, gone), s.change(ChangeDeleted, row.Study, "")); err != nil {
			return nil, err
		}
	}
	first, _, err1 := s.takeVersions(row, unsealed)
	second, _, err2 := s.takeReplaced(row, resealed)
	return append(first, second...), firstError(err1, err2)
}

// removeResealedAway repeats a deletion that the catalog has lost. An instance without any version gets
// its tombstone again.
func (s *state) removeResealedAway(study string, members []member) error {
	err := s.removeMembers(study, members)
	for _, m := range members {
		left, unread := s.membersOf(m.in.SOPInstanceUID)
		if err = firstError(err, unread); len(left) == 0 && err == nil {
			_, err = s.tombstone(Tombstone{UIDHash: s.sealed.keys.hash(m.in.SOPInstanceUID), Level: LevelImage, Reason: "deleted after the backup"})
		}
	}
	return err
}
