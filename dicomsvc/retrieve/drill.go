package retrieve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// drillPage is how many versions are looked up at once: as many as a table of the catalog has.
const drillPage = 512

// Survivors is what reading a study without some nodes has shown.
type Survivors struct {
	Versions int   // read whole and equal to what was received
	Bytes    int64 // of these
	Failed   int
	Why      error // the first failure
}

// ReadWithout reads every stored version of a study, served or not, as if the nodes for which away is true had been lost with all
// that they hold, this node's journal and shards included, and compares the digests. It changes nothing. A study that is gone has no
// versions. Its error is that of the catalog or of ctx.
func (src *Source) ReadWithout(ctx context.Context, study string, away func(place.NodeID) bool) (Survivors, error) {
	var versions []catalog.VersionID
	for l, err := range src.cfg.Catalog.Versions(ctx, study, "") {
		if err != nil {
			return Survivors{}, err
		}
		versions = append(versions, l.Instance.Version)
	}
	var s Survivors
	without := survivorReader{source: src, away: away}
	defer without.close()
	for some := range slices.Chunk(versions, drillPage) {
		var page []catalog.Located // no reader of the catalog is open while bytes are read
		for l, err := range src.cfg.Catalog.FindEach(ctx, some) {
			if err != nil {
				return s, err
			}
			page = append(page, l)
		}
		for _, l := range page {
			if err := without.count(ctx, l, &s); err != nil {
				return s, err
			}
		}
	}
	return s, nil
}

// survivorReader reads versions without some nodes. It keeps the last pack open, since the versions of one follow each other.
type survivorReader struct {
	source *Source
	away   func(place.NodeID) bool
	pack   *erasure.SealedPack
	id     place.PackID
}

// count reads one version and adds what came of it to s. Its error is that of ctx.
func (r *survivorReader) count(ctx context.Context, l catalog.Located, s *Survivors) error {
	err := r.read(ctx, l)
	if err != nil && ctx.Err() == nil { // it may have been sealed, sealed anew or deleted since it was found
		_, moved := r.source.moved(ctx, l)
		now, ferr := r.source.cfg.Catalog.Find(ctx, l.Instance.Version)
		if errors.Is(ferr, catalog.ErrNotFound) {
			return nil
		}
		if ferr == nil && (moved || now.Pack != l.Pack) {
			err = r.read(ctx, now)
		}
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		s.Failed++
		if s.Why == nil {
			s.Why = err
		}
	default:
		s.Versions++
		s.Bytes += l.Instance.Size
	}
	return nil
}

func (r *survivorReader) read(ctx context.Context, l catalog.Located) error {
	o := Object{ctx: ctx, instance: NewInstance(l)}
	if l.State == catalog.VersionSealed {
		if err := r.open(ctx, l.Pack); err != nil {
			return err
		}
		o.from = dataSetOf(l, packed{r.pack, l.Entry})
	} else {
		from, err := r.openJournalled(ctx, l)
		if err != nil {
			return err
		}
		defer from.Close()
		o.from = from
	}
	_, err := o.writeHashed(io.Discard)
	return err
}

// openJournalled opens the data set at a survivor: here when this node is one.
func (r *survivorReader) openJournalled(ctx context.Context, l catalog.Located) (erasure.Object, error) {
	src := r.source
	var holders []place.NodeID
	for _, id := range l.Holders {
		if !r.away(id) {
			holders = append(holders, id)
		}
	}
	open, here := src.cfg.Store.OpenStoredElsewhere, !r.away(src.cfg.Ring.Self())
	if here {
		open = src.cfg.Store.OpenStored
	}
	from, err := open(ctx, journal.Key(l.Instance.Version), l.Instance.Size, holders)
	if err != nil {
		return nil, status.FromStore(err)
	}
	data := src.decode(l, from)
	data.copies = func(context.Context, catalog.Located) []opener { return src.journalCopies(l, here, holders) }
	return data, nil
}

func (r *survivorReader) open(ctx context.Context, id place.PackID) error {
	if r.pack != nil && r.id == id {
		return nil
	}
	r.close()
	p, err := r.source.cfg.Catalog.Pack(ctx, id)
	if err != nil {
		return fmt.Errorf("look up pack %s: %w", id, err)
	}
	ref, err := r.source.PackRef(p)
	if err != nil {
		return err
	}
	ref.Away = r.away
	pack, err := r.source.cfg.Store.OpenSealed(ctx, ref)
	if err != nil {
		return status.FromRead(err)
	}
	r.pack, r.id = pack, id
	return nil
}

func (r *survivorReader) close() {
	if r.pack != nil {
		_ = r.pack.Close() // nothing was written
		r.pack = nil
	}
}
