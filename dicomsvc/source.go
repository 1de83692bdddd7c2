package dicomsvc

import (
	"context"
	"errors"
	"io"
	"slices"

	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

func (a *Archive) open(ctx context.Context, in *Instance) (*Object, error) {
	o, err := a.openLocated(ctx, in)
	if err == nil || ctx.Err() != nil {
		return o, err
	}
	now, ok := a.moved(ctx, in.located)
	if !ok {
		return nil, err
	}
	moved := *in
	moved.located = now
	return a.openLocated(ctx, &moved)
}

// moved returns where a version is that could not be read where it was found; false when that is where it still should be. It may
// have been sealed meanwhile, or sealed anew, and what was there before goes as soon as its nodes hear of it, which may be before this
// node does.
func (a *Archive) moved(ctx context.Context, was catalog.Located) (now catalog.Located, ok bool) {
	look := func() bool {
		var err error
		now, err = a.catalog.Find(ctx, was.Instance.Version)
		return err == nil && (now.State != was.State || now.Pack != was.Pack || !slices.Equal(now.Holders, was.Holders))
	}
	if look() {
		return now, true
	}
	if a.cfg.CatchUp == nil {
		return was, false
	}
	soon, cancel := context.WithTimeout(ctx, readBehindMax)
	defer cancel()
	if err := a.cfg.CatchUp(soon); err != nil {
		a.cfg.Log.Debug("not known whether the catalog here is behind", "err", err)
		return was, false
	}
	return now, look()
}

func (a *Archive) openLocated(ctx context.Context, in *Instance) (*Object, error) {
	l := in.located
	key := journal.Key(l.Instance.Version)
	if l.State != catalog.VersionSealed {
		from, err := a.store.OpenJournalled(ctx, key, in.Size, l.Holders)
		if err != nil {
			return nil, storeError(err)
		}
		return &Object{ctx: ctx, instance: in, from: &journalCopy{Object: from, archive: a, located: l}}, nil
	}
	if hot, err := a.store.OpenHot(key); err == nil {
		return &Object{ctx: ctx, instance: in, from: &journalCopy{Object: hot, archive: a, located: l}}, nil
	}
	from, err := a.openPacked(ctx, l)
	if errors.Is(err, ErrUnavailable) {
		if hot := a.hotNearby(ctx, l); hot != nil {
			return &Object{ctx: ctx, instance: in, from: hot}, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &Object{ctx: ctx, instance: in, from: from}, nil
}

// hotNearby opens a hot copy at another node that is up, nil when there is none: on an island too few shards of a pack can be reached.
func (a *Archive) hotNearby(ctx context.Context, l catalog.Located) erasure.Object {
	var near []place.NodeID
	for _, m := range a.cfg.Topology() {
		if m.Live && m.Data && m.ID != a.cfg.Self {
			near = append(near, m.ID)
		}
	}
	if len(near) == 0 {
		return nil
	}
	hot, err := a.store.OpenElsewhere(ctx, journal.Key(l.Instance.Version), l.Instance.Size, near)
	if err != nil {
		return nil // the pack's error says more
	}
	return hot
}

// packed is one version in an open pack.
type packed struct {
	*erasure.SealedPack
	at int64 // where its data set begins
}

func (p packed) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	return p.SealedPack.CopyRange(ctx, w, p.at+off, n)
}

// packCopy is a version in its pack. A read that fails goes on where the version is then: packs are sealed anew, and the shards of the
// old one are deleted.
type packCopy struct {
	packed
	archive *Archive
	located catalog.Located
}

func (a *Archive) openPacked(ctx context.Context, l catalog.Located) (*packCopy, error) {
	ref, err := a.findPack(ctx, l.Pack)
	if err != nil {
		return nil, err
	}
	pack, err := a.store.OpenShared(ctx, ref)
	if err != nil {
		return nil, readError(err)
	}
	return &packCopy{packed: packed{pack, l.Entry.Offset}, archive: a, located: l}, nil
}

func (p *packCopy) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	for {
		out := &tally{w: w}
		err := p.packed.CopyRange(ctx, out, off, n)
		if err == nil || out.err != nil || ctx.Err() != nil {
			return err
		}
		l, moved := p.archive.moved(ctx, p.located)
		if !moved && errors.Is(err, erasure.ErrUnavailable) {
			if hot := p.archive.hotNearby(ctx, p.located); hot != nil {
				return errors.Join(hot.CopyRange(ctx, w, off+out.n, n-out.n), hot.Close())
			}
		}
		if !moved || l.State != catalog.VersionSealed || plant.Is(plant.ReadNotFollowed) {
			return err
		}
		now, nerr := p.archive.openPacked(ctx, l)
		if nerr != nil {
			return errors.Join(err, nerr)
		}
		p.SealedPack.Close()
		*p = *now
		off, n = off+out.n, n-out.n
	}
}

// journalCopy is a copy in a journal, here or at its holders. A read that it fails goes on in the version's pack:
// a hot copy is damaged or evicted, or the version was sealed and its records were freed since it was found.
type journalCopy struct {
	erasure.Object
	archive *Archive
	located catalog.Located
}

func (j *journalCopy) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	out := &tally{w: w}
	err := j.Object.CopyRange(ctx, out, off, n)
	if err == nil || out.err != nil || ctx.Err() != nil {
		return err
	}
	l := j.located
	if l.State == catalog.VersionSealed {
		j.archive.cfg.Log.Error("hot copy unreadable, read from the pack", "pack", l.Pack, "err", err)
	} else if l, _ = j.archive.moved(ctx, l); l.State != catalog.VersionSealed {
		return err
	}
	pack, perr := j.archive.openPacked(ctx, l)
	if perr != nil {
		return errors.Join(err, perr)
	}
	defer pack.Close()
	return pack.CopyRange(ctx, w, off+out.n, n-out.n)
}
