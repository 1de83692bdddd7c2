package rescue

import (
	"cmp"
	"context"
	"errors"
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
	var left []*Journalled
	unlisted := r.eachJournalled(ctx, func(in *Journalled) error {
		if !r.given[in.Version] {
			left = append(left, in)
		}
		return nil
	})
	slices.SortStableFunc(left, func(a, b *Journalled) int { return byArrival(a.ManifestInstance, b.ManifestInstance) })
	for _, in := range left {
		if r.given[in.Version] {
			continue // by another journal
		}
		if lives, gone := r.table.Gone[in.Version]; gone && lives.IsZero() && !in.Again {
			continue // deleted while the journal's node was down
		}
		done, err := r.journalled(ctx, in)
		var failed *writeError
		if errors.As(err, &failed) || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
		if err != nil {
			r.cfg.Log.Error("journalled instance could not be rescued from this directory", "version", fmt.Sprintf("%x", in.Version[:8]), "err", err)
			if p := r.lost[in.Pack]; p == nil || p.lost == nil { // else it is among LostInstances
				unread[in.Version] = true
			}
			continue
		}
		delete(unread, in.Version)
		if r.lost[in.Pack] == nil {
			r.countUnsealed(&in.ManifestInstance)
		}
		r.makeUp(in.Pack, in.PackLeft)
		r.report.Journalled++
		r.count(done, &in.ManifestInstance)
	}
	return unlisted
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

func (r *run) journalled(ctx context.Context, in *Journalled) (outcome, error) {
	from, err := in.Open()
	if err != nil {
		return outcome{}, err
	}
	defer from.Close()
	return r.file(ctx, origin{in.Study, filing{name: voucher.NameSum(in.PatientName)}, true}, &in.ManifestInstance, from)
}
