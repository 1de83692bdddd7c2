package rescue

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/internal/voucher"
	"osteon/erasure"
	"osteon/erasure/place"
)

// This file rescues instances from nodes' journals.

// Journalled is an instance in a node's journal. Its Offset and PixelOffset say nothing.
type Journalled struct {
	erasure.ManifestInstance
	Study string
	// PatientName is the name as the ring decoded it.
	PatientName string
	// Arrival is that of this copy, and may be zero. Provenance is that of the first copy that the
	// journal's node knew.
	Arrival erasure.Provenance
	// Pack has it as well; zero while it is not sealed.
	Pack place.PackID
	// Again tells that the journal's node knew of its deletion, and that it was received again after that.
	Again bool
	// PackLeft returns how many instances of Pack are not deleted, as far as the journal's node knows. May be nil.
	PackLeft func() (int, error)
	// Open gives its data set as it was received. Run may call it after Config.Journals has ended, and
	// closes the result.
	Open func() (erasure.Object, error)
}

// journals writes what was not sealed, and what packs should have had and did not give.
func (r *run) journals(ctx context.Context) error {
	unread := map[[32]byte]bool{}
	defer func() { r.report.Unread = len(unread) }()
	left, unlisted := r.leftInJournals(ctx, r.given)
	for _, in := range left {
		err := r.journalled(ctx, in)
		if endsRescue(ctx, err) {
			return cmp.Or(err, ctx.Err())
		}
		if err == nil {
			delete(unread, in.Version)
			continue
		}
		r.cfg.Log.Error("journalled instance could not be rescued from this directory", "version", fmt.Sprintf("%x", in.Version[:8]), "err", err)
		if p := r.lost[in.Pack]; p == nil || p.lost == nil { // else it is among LostInstances
			unread[in.Version] = true
		}
	}
	return unlisted
}

// leftInJournals returns the instances that are neither deleted nor in skip, by rank. With an error
// it may still return some.
func (r *run) leftInJournals(ctx context.Context, skip map[[32]byte]bool) (left []*Journalled, err error) {
	err = r.eachJournalled(ctx, func(in *Journalled) error {
		if skip[in.Version] {
			return nil
		}
		in, err := r.living(ctx, in)
		if in != nil {
			left = append(left, in)
		}
		return err
	})
	slices.SortStableFunc(left, func(a, b *Journalled) int {
		return cmp.Or(
			cmp.Compare(r.rank(a.Study, &a.ManifestInstance), r.rank(b.Study, &b.ManifestInstance)),
			a.Provenance.At.Compare(b.Provenance.At),
		)
	})
	return left, err
}

func (r *run) eachJournalled(ctx context.Context, f func(*Journalled) error) error {
	if r.cfg.Journals == nil {
		return nil
	}
	for in, err := range r.cfg.Journals {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("read journals: %w", err)
		}
		if err := f(in); err != nil {
			return err
		}
	}
	return nil
}

// journalled rescues an instance, unless another source has given it.
func (r *run) journalled(ctx context.Context, in *Journalled) error {
	if r.given[in.Version] {
		return nil
	}
	from, err := in.Open()
	if err != nil {
		return err
	}
	defer from.Close()
	done, err := r.file(ctx, origin{in.Study, filing{name: voucher.NameSum(in.PatientName)}, true}, &in.ManifestInstance, from)
	if err != nil {
		return err
	}
	if row := r.rowOf(ctx, in.Version); row != nil && r.lost[row.ID] != nil { // the journal's node may know less
		r.makeUp(row.ID, func() (int, error) { return r.leftIn(ctx, row) })
	} else if r.lost[in.Pack] != nil {
		r.makeUp(in.Pack, in.PackLeft)
	} else if p := r.lostOwner(ctx, in.Version, row); p != nil {
		r.makeUp(p.Pack, nil)
	} else {
		r.countUnplaced(ctx, in.Study, &in.ManifestInstance, row)
	}
	r.report.Journalled++
	r.count(done, &in.ManifestInstance)
	return nil
}
