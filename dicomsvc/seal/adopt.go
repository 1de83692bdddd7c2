package seal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/dense"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// A Found is a pack that lies on the ring's disks, although the catalog has no seal of it.
type Found struct {
	// Pack needs what the shards' headers say, and a placement with its generation. Missing roots are
	// computed. Without a wrapped key, the key is derived, which works for packs of edition 6.
	Pack catalog.Pack
	// Amend may correct the issuer and the arrival that the manifest gives a version, or leave the
	// version out by returning false. It may be nil.
	Amend func(*catalog.Instance) (bool, error)
	// Keeps reports whether a pack that was resealed into this one stays, with the versions that were
	// deleted from it before. It may be nil.
	Keeps func(context.Context, *catalog.Pack) (bool, error)
}

// An adoption is a Found that is open.
type adoption struct {
	Found
	*Sealer
	key  vault.Key
	pack *erasure.SealedPack
	// instances are in the order of their arrival, because the first one decides the study's patient.
	instances []erasure.ManifestInstance
	// checksAll has every version read before it leaves its pack. Those of a dense pack always are,
	// because its encode may have ended before checkDense.
	checksAll bool
}

func (s *Sealer) openFound(ctx context.Context, f Found) (a *adoption, err error) {
	a = &adoption{Found: f, Sealer: s}
	keys := s.cfg.Vault.DerivedKeys(a.aad())
	if f.Pack.WrappedKey != nil {
		if keys[0], err = retrieve.PackKey(s.cfg.Vault, s.cfg.RingID, &f.Pack); err != nil {
			return nil, err
		}
		keys = keys[:1]
	}
	ref := retrieve.ShardsOf(&f.Pack)
	for _, ref.Key = range keys {
		if a.pack, err = s.cfg.Store.OpenSealed(ctx, ref); err != nil {
			break
		}
		var m *erasure.Manifest
		if m, err = a.pack.Manifest(ctx); err == nil && len(m.Instances) > 0 {
			a.key, a.Pack.Study, a.instances = ref.Key, m.StudyInstanceUID, m.Instances
			slices.SortStableFunc(a.instances, func(x, y erasure.ManifestInstance) int { return x.Provenance.At.Compare(y.Provenance.At) })
			return a, nil
		}
		err = errors.Join(cmp.Or(err, erasure.ErrManifest), a.pack.Close())
	}
	return nil, fmt.Errorf("open pack %s: %w", f.Pack.ID, err)
}

func (a *adoption) aad() []byte { return retrieve.PackKeyAAD(a.cfg.RingID, a.Pack.ID, a.Pack.Encode) }

// FirstArrival returns when the oldest instance of a pack was received. Adopt packs in that order.
func (s *Sealer) FirstArrival(ctx context.Context, f Found) (time.Time, error) {
	a, err := s.openFound(ctx, f)
	if err != nil {
		return time.Time{}, err
	}
	return a.instances[0].Provenance.At, a.pack.Close()
}

// Adopt enters a pack and its instances in the catalog, and writes no shard. It checks each new
// instance against its SHA-256. It leaves out what was deleted, and what another pack has. If that is
// everything, it returns false, and the shards are not needed. After an error, call it again.
func (s *Sealer) Adopt(ctx context.Context, f Found) (taken bool, err error) {
	if _, err := s.cfg.Catalog.Pack(ctx, f.Pack.ID); !status.IsNotFound(err) {
		return err == nil, err
	}
	a, err := s.openFound(ctx, f)
	if err != nil {
		return false, err
	}
	defer a.pack.Close()
	s.encoding.begin(f.Pack.Encode)
	defer s.encoding.end(f.Pack.Encode)
	for batch := range slices.Chunk(a.instances, catalog.MaxBatchItems) {
		if err := a.add(ctx, batch); err != nil {
			return false, fmt.Errorf("list the instances of pack %s: %w", f.Pack.ID, err)
		}
	}
	replaces, err := a.replaced(ctx)
	if err != nil {
		return false, err
	}
	c, err := a.command(ctx, replaces)
	switch {
	case err != nil || len(c.Seal.Entries) == 0:
		return false, err
	case s.cfg.Catalog.Permits(c) == nil:
		err = s.cfg.Ring.Propose(ctx, c)
	default:
		if err = s.cfg.Ring.Propose(ctx, c.Begin); err == nil {
			err = s.cfg.Ring.Propose(ctx, c.Seal)
		}
	}
	return err == nil, err
}

// ErrOtherVersions means that two packs share only some of their versions.
var ErrOtherVersions = errors.New("the earlier pack has other images")

// Reinstate puts an earlier pack in the place of its lost successor, during a restore. It checks each
// instance against its SHA-256. It returns false if the two share no version. Errors:
// ErrOtherVersions, and those of reading.
func (s *Sealer) Reinstate(ctx context.Context, earlier *catalog.Pack, lost place.PackID) (taken bool, _ error) {
	versions, err := s.versionsOf(ctx, lost)
	if err != nil {
		return false, err
	}
	a, err := s.openFound(ctx, Found{Pack: *earlier})
	if err != nil {
		return false, err
	}
	defer a.pack.Close()
	wanted, has := len(versions), a.versions()
	switch lacking := len(slices.DeleteFunc(versions, func(v catalog.VersionID) bool { return has[v] })); {
	case lacking == wanted:
		return false, nil
	case lacking > 0 || len(has) > wanted: // no later reseal would know of its deleted images
		return false, ErrOtherVersions
	}
	a.checksAll = true
	c, err := a.command(ctx, []place.PackID{lost})
	if c.FirstSealed = earlier.SealedAt; err == nil {
		err = s.cfg.Ring.Propose(ctx, c)
	}
	return err == nil, err
}

func (a *adoption) versions() map[catalog.VersionID]bool {
	has := map[catalog.VersionID]bool{}
	for _, m := range a.instances {
		has[m.Version] = true
	}
	return has
}

func entryOf(m erasure.ManifestInstance) catalog.SealEntry {
	return catalog.SealEntry{Version: m.Version, Offset: m.Offset, Size: m.StoredBytes(), PixelOffset: m.PixelOffset}
}

// add lists the versions that the catalog has never seen.
func (a *adoption) add(ctx context.Context, batch []erasure.ManifestInstance) error {
	var items []catalog.AddItem
	for _, m := range batch {
		in := catalog.Instance{
			Version: m.Version, SOPInstanceUID: m.SOPInstanceUID, SeriesInstanceUID: m.SeriesInstanceUID, StudyInstanceUID: a.Pack.Study,
			TransferSyntaxUID: m.TransferSyntaxUID, Digest: m.Digest, Size: m.Size, PixelOffset: m.PixelOffset,
			PatientKey: catalog.PatientKey{Issuer: m.Provenance.Issuer}, ReceivedAt: m.Provenance.At, ReceivedBy: m.Provenance.Node, CallingAE: m.Provenance.CallingAE,
		}
		wanted, err := a.wants(ctx, &in)
		if wanted && err == nil {
			var item catalog.AddItem
			item, err = a.describe(ctx, catalog.Located{Instance: in, Entry: entryOf(m)})
			items = append(items, item)
		}
		if err != nil {
			return fmt.Errorf("version %s: %w", in.Version, err)
		}
	}
	if len(items) == 0 {
		return nil
	}
	return a.cfg.Ring.Propose(ctx, catalog.Add{Items: items})
}

func (a *adoption) wants(ctx context.Context, in *catalog.Instance) (bool, error) {
	if _, err := a.cfg.Catalog.Find(ctx, in.Version); !status.IsNotFound(err) {
		return false, err
	}
	if erased, err := a.cfg.Catalog.Erased(ctx, in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID); erased || err != nil {
		return false, err
	}
	if a.Amend == nil {
		return true, nil
	}
	return a.Amend(in)
}

// describe reads a version as a store does. It also applies a rejection note.
func (a *adoption) describe(ctx context.Context, l catalog.Located) (item catalog.AddItem, err error) {
	o := retrieve.InPack(ctx, a.pack, l)
	if _, err := o.WriteStored(io.Discard); err != nil {
		return item, err
	}
	header, err := dicom.NewScanner(o.Raw(), l.Instance.TransferSyntaxUID, dicom.LeanLimits).Header()
	if err != nil {
		return item, err
	}
	dicom.NameCharset(header, a.cfg.Directory.Charset(&l.Instance))
	facts, err := dicom.ExtractFacts(header)
	if err == nil {
		item, err = backlog.NewItem(facts, l.Instance)
	}
	if backlog.NoteReason(&item.Instance) == 0 || err != nil {
		return item, err
	}
	if header, err = dicom.NewScanner(o.Raw(), l.Instance.TransferSyntaxUID, dicom.Limits{}).Header(); err != nil {
		return item, err
	}
	cfg := backlog.Config{Ring: a.cfg.Ring, Catalog: a.cfg.Catalog, Directory: a.cfg.Directory, Now: a.cfg.Now}
	return item, backlog.ApplyNote(ctx, cfg, &item.Instance, backlog.Noted(header))
}

// command returns the seal of the versions that need this pack.
func (a *adoption) command(ctx context.Context, replaces []place.PackID) (c catalog.AdoptPack, err error) {
	p, section := &a.Pack, a.pack.Section()
	c.Begin = catalog.SealBegin{
		Encode: p.Encode, Pack: p.ID, Study: p.Study, Sealer: a.cfg.Ring.Self(), Geometry: p.Geometry, Placement: p.Placement,
		Generation: p.Generation, CellBytes: p.CellBytes, BlockBytes: p.BlockBytes,
	}
	c.Seal = catalog.Seal{
		Encode: p.Encode, StreamBytes: p.StreamBytes, PlainBytes: section.ManifestOffset + section.ManifestBytes, Roots: p.Roots,
		ManifestOffset: section.ManifestOffset, ManifestSize: section.ManifestBytes,
	}
	c.Replaces = replaces
	for _, m := range a.instances {
		switch l, err := a.cfg.Catalog.Find(ctx, m.Version); {
		case status.IsNotFound(err):
		case err != nil:
			return c, err
		case l.State == catalog.VersionJournalled || slices.Contains(c.Replaces, l.Pack):
			c.Begin.Versions, c.Seal.Entries = append(c.Begin.Versions, m.Version), append(c.Seal.Entries, entryOf(m))
			if l.Entry = entryOf(m); l.State == catalog.VersionSealed && (a.checksAll || m.Offset >= dense.Base) {
				if _, err := retrieve.InPack(ctx, a.pack, l).WriteStored(io.Discard); err != nil {
					return c, fmt.Errorf("version %s: %w", m.Version, err)
				}
			}
		}
	}
	if c.Seal.WrappedKey, err = a.cfg.Vault.Wrap(a.key, a.aad()); err == nil && p.Roots == nil && len(c.Seal.Entries) > 0 {
		c.Seal.Roots, err = a.pack.Roots(ctx)
	}
	return c, err
}

// replaced returns the packs that were resealed into this one, and that cannot be read or have versions
// which were deleted since.
func (a *adoption) replaced(ctx context.Context) (ids []place.PackID, err error) {
	lineage, err1 := PackLineage(ctx, a.cfg.Store, &a.Pack)
	packs, err2 := a.cfg.Catalog.StudyPacks(ctx, a.Pack.Study)
	has := a.versions()
	for _, old := range packs {
		if !slices.ContainsFunc(lineage, func(l erasure.Link) bool { return l.From == old.Encode }) {
			continue
		}
		versions, err := a.versionsOf(ctx, old.ID)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(versions, func(v catalog.VersionID) bool { return !has[v] }) {
			stays := false
			if a.Keeps != nil {
				if stays, err = a.Keeps(ctx, &old.Pack); err != nil {
					return nil, err
				}
			}
			if !stays {
				ids = append(ids, old.ID)
			}
			continue
		}
		if !a.cfg.Store.ReachesEnough(ctx, retrieve.ShardsOf(&old.Pack)) {
			ids = append(ids, old.ID)
		}
	}
	if err = errors.Join(err1, err2, ctx.Err()); len(ids) > 0 && err == nil {
		err = a.cfg.Catalog.Permits(catalog.AdoptPack{})
	}
	return ids, err
}
