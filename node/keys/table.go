package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// WriteTable writes the key table in plaintext: the keys of all packs, the deletions and the ring's
// decisions. rescue.Run and Seed read it. A pack whose key cannot be opened is logged, and listed
// without a key. The caller must encrypt the output before it reaches a disk.
func WriteTable(ctx context.Context, m *member.Member, w io.Writer) error {
	return WriteTableOf(ctx, m.Catalog(), m.Vault(), m.Env().Now(), m.Env().Log, w)
}

// WriteTableOf is WriteTable for a catalog that was current at a time.
func WriteTableOf(ctx context.Context, cat *catalog.Catalog, v *vault.Vault, made time.Time, log *slog.Logger, w io.Writer) (err error) {
	head := rescue.TableHead{Ring: v.Ring(), Applied: cat.Applied(), Made: made}
	now, err := cat.With(nil) // one state throughout, as of Applied or a little later
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, now.Close()) }()
	due, err := now.Unsealed(ctx)
	if err != nil {
		return err
	}
	for _, d := range due {
		head.Unsealed += d.Unsealed
	}
	head.Strays = cat.Reached(catalog.EditionIdentity)
	t, err := rescue.NewTableWriter(w, head)
	if err != nil {
		return err
	}
	if err := t.MACKey(v.MACKey()); err != nil {
		return err
	}
	for d, err := range now.DeletedVersions(ctx) {
		if err == nil {
			err = t.Deleted(d)
		}
		if err != nil {
			return err
		}
	}
	for a, err := range now.Amendments(ctx) {
		if err == nil {
			err = t.Amended(a)
		}
		if err != nil {
			return err
		}
	}
	if strays, err := writeStrays(ctx, now, t); err != nil {
		return err
	} else if strays > 0 && !head.Strays {
		log.Warn("a rescue from this backup will not correct the patient of series with another patient's instances; "+
			"answer the questions in osteon qc list, or finalize the upgrade", "instances", strays)
	}
	for p, err := range now.NumberedPacks(ctx) {
		if err != nil {
			return err
		}
		key, err := retrieve.PackKey(v, head.Ring, &p.Pack)
		if err != nil {
			log.Error("a pack is in the key table without its key", "pack", p.ID, "instances", p.Instances, "err", err)
		}
		// Derived keys and issuers in manifests came together.
		derived := slices.Contains(v.DerivedKeys(retrieve.PackKeyAAD(head.Ring, p.ID, p.Encode)), key)
		if err := t.Filed(ctx, now, p, derived); err != nil {
			return err
		}
		if err := t.Pack(rescue.PackEntry{
			Number: p.Number, Pack: p.ID, Encode: p.Encode, Key: key, Geometry: p.Geometry, Versions: p.Instances,
		}); err != nil {
			return err
		}
	}
	for entry, err := range now.Decisions(ctx) {
		if err == nil {
			err = t.Decided(entry)
		}
		if err != nil {
			return err
		}
	}
	if err := writeSites(ctx, now, t); err != nil {
		return err
	}
	return t.Close()
}

// writeSites lets a restored ring tell at which site an instance arrived.
func writeSites(ctx context.Context, now *catalog.Reader, t *rescue.TableWriter) error {
	nodes, err := now.Nodes(ctx)
	for _, n := range nodes {
		entry, unfit := catalog.Encode(catalog.Batch{Commands: []catalog.Command{setting.FormerSite.Key(n.ID.String()).Put(n.Site)}})
		err = cmp.Or(err, unfit, t.Decided(entry))
	}
	return err
}

// writeStrays keeps a rescue from giving the patient of a corrected study to an instance of another
// patient. Quality control asks about each such instance.
func writeStrays(ctx context.Context, now *catalog.Reader, t *rescue.TableWriter) (corrected int, _ error) {
	for item, err := range now.QC(ctx) {
		var in catalog.Shown
		if err == nil && item.Kind == catalog.QCPatient {
			in, err = now.Shown(ctx, item.Version)
		}
		if err == nil && in.Whose.Stray {
			if in.Amendment != nil {
				corrected++
			}
			err = t.Stray(item.Version, catalog.Amended{
				StudyInstanceUID: in.Instance.StudyInstanceUID, SeriesInstanceUID: in.Instance.SeriesInstanceUID, ShownIn: in.StudyInstanceUID, Change: in.Amendment,
			})
		}
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return corrected, err
		}
	}
	return corrected, nil
}

// A KeyTableCheck compares a key table with the ring's current packs.
type KeyTableCheck struct {
	// Applied is the index of the catalog as of which the table was made, at the time Made.
	Applied uint64    `json:"applied"`
	Made    time.Time `json:"made"`
	// Packs there are now, Opened those of them that the table has the right key for, Wrong those that it has another one for.
	Packs  int `json:"packs"`
	Opened int `json:"opened"`
	Wrong  int `json:"wrong"`
	// Closed are packs whose key does not open at the node: whether the table has it cannot be told.
	Closed int `json:"closed"`
	// Instances are in packs that the table does not open: sealed since, mostly.
	Instances int `json:"instances_not_opened"`
	// Gone are packs of the table that the ring has given up since.
	Gone int `json:"gone"`
	// Resealed are those of Opened that replaced packs of the table, and whose keys follow from their lineage.
	Resealed int `json:"resealed"`
	// Unread are packs whose lineage cannot be read now: whether the table opens them cannot be told.
	Unread int `json:"unread"`
	// KeysChanged is when osteon erase finish last changed the ring's keys, if that was after the table was made.
	KeysChanged time.Time `json:"keys_changed,omitzero"`
}

// CheckTable compares a key table, in plaintext, with the ring's current packs. It returns
// config.ErrUsage if the input is not a table of this ring.
func (k *Keeper) CheckTable(ctx context.Context, r io.Reader) (c KeyTableCheck, err error) {
	t, err := rescue.OpenTable(r)
	if err != nil {
		return c, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	c.Applied, c.Made = t.Head.Applied, t.Head.Made
	if t.Head.Ring != k.self.Ring {
		return c, fmt.Errorf("%w: the backup belongs to ring %s, but this is ring %s", config.ErrUsage, t.Head.Ring, k.self.Ring)
	}
	epoch, err := k.cat.KeyEpoch(ctx)
	if err != nil {
		return c, err
	}
	if epoch.At.After(c.Made) {
		c.KeysChanged = epoch.At
	}
	gone := replacedKeys{}
	entry, terr := t.Next()
	for p, err := range k.cat.NumberedPacks(ctx) {
		if err != nil {
			return c, err
		}
		for terr == nil && entry.Number < p.Number {
			c.Gone++
			gone.add(entry)
			entry, terr = t.Next()
		}
		c.Packs++
		if terr != nil || entry.Number != p.Number {
			if err := gone.follow(ctx, k, &p.Pack, &c); err != nil {
				return c, err
			}
			continue
		}
		key, err := retrieve.PackKey(k.vault, k.self.Ring, &p.Pack)
		switch {
		case err != nil:
			c.Closed++
			c.Instances += p.Instances
		case entry.Key == key && entry.Encode == p.Encode && entry.Pack == p.ID:
			c.Opened++
		default:
			c.Wrong++
			c.Instances += p.Instances
		}
		entry, terr = t.Next()
	}
	for ; terr == nil; _, terr = t.Next() {
		c.Gone++
	}
	if !errors.Is(terr, io.EOF) {
		return c, fmt.Errorf("%w: %w", config.ErrUsage, terr)
	}
	return c, nil
}

// replacedKeys are the keys that a table has for packs that are gone. A pack's number is higher than
// those of the packs that it replaced, so they are all known when the check comes to it.
type replacedKeys map[place.EncodeID]erasure.PackKey

func (k replacedKeys) add(e rescue.PackEntry) {
	if !e.Closed() {
		k[e.Encode] = erasure.PackKey(e.Key)
	}
}

// follow counts a pack that the table does not list. It reads the lineage from the shards, as a rescue does.
func (k replacedKeys) follow(ctx context.Context, keeper *Keeper, p *catalog.Pack, c *KeyTableCheck) error {
	var lineage erasure.Lineage
	if len(k) > 0 {
		var err error
		if lineage, err = seal.PackLineage(ctx, keeper.cfg.Store(), p); err != nil {
			c.Unread++
		}
	}
	derived, found := lineage.Key(keeper.self.Ring, p.Encode, func(id place.EncodeID) (erasure.PackKey, bool) {
		key, ok := k[id]
		return key, ok
	})
	if found {
		switch key, err := retrieve.PackKey(keeper.vault, keeper.self.Ring, p); {
		case err != nil:
			c.Closed++
		case derived != erasure.PackKey(key):
			c.Wrong++
		default:
			c.Opened++
			c.Resealed++
			return nil
		}
	}
	c.Instances += p.Instances
	return ctx.Err()
}

// WriteTable is the function WriteTable for this keeper's node.
func (k *Keeper) WriteTable(ctx context.Context, w io.Writer) error { return WriteTable(ctx, k.m, w) }
