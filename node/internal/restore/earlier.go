package restore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/internal/backup"
	"osteon/raft/catalog"
)

// This file brings back the earlier pack of a study whose rewritten pack is lost. A new pack takes
// minutes to reach the off-ring copy, so the dense job leaves some of these in every total loss.

// errAbsent means that absent nodes keep an earlier pack from being copied back. They may also bring
// its successor, so the survey does not give that up yet.
var errAbsent = errors.New("too few of its nodes are back")

// A lostPack is neither on the nodes that are back nor in the off-ring copy.
type lostPack struct {
	id     place.PackID
	study  string
	sealed time.Time
}

// reinstate replaces lost packs by their earlier forms, and adds the studies of the others to lost.
func (v *survey) reinstate(ctx context.Context, packs []lostPack, r *Report, lost map[string]bool) error {
	given, err := v.givenUp(ctx, packs)
	if err != nil {
		return err
	}
	unsearched := v.findEarlier(ctx, packs, given)
	var failure error
	var firstUnfit time.Time
	unread, unfit := map[string]bool{}, map[string]bool{}
	for _, p := range packs {
		taken, err := v.reinstateOne(ctx, p, given[p.study], unsearched)
		switch {
		case taken:
			r.OnlyInCopy++
		case errors.Is(err, errAbsent):
			r.Unlisted++
		case errors.Is(err, seal.ErrOtherVersions):
			if len(unfit) == 0 || p.sealed.Before(firstUnfit) {
				firstUnfit = p.sealed
			}
			unfit[p.study] = true
		case err != nil: // it may pass, so not even --force gives up the pack
			r.Unlisted++
			unread[p.study], failure = true, cmp.Or(failure, err)
		}
		if !taken {
			lost[p.study] = true
		}
	}
	if len(unread) > 0 {
		r.problem("Studies whose rewritten pack is lost: %d. The off-ring copy may have their earlier packs, but these cannot be read now. "+
			"The restore keeps trying; check the copy with osteon copy. If the files stay damaged, restart the nodes without copy.to, "+
			"end the restore with --force, and set copy.to again. That gives up these studies. The first failure: %v.", len(unread), failure)
	}
	if len(unfit) > 0 {
		r.problem("Studies whose rewritten pack is lost, and whose earlier packs do not fit: %d. The rewrite left out deleted images or joined packs. "+
			"First bring back the absent nodes, which may have the lost packs. Otherwise stop all nodes, and begin again with osteon restore --in-place --at %s. "+
			"That undoes the corrections and deletions after that time.",
			len(unfit), backup.Stamp(firstUnfit.Add(-backup.ClockMargin).Truncate(time.Second)))
	}
	return ctx.Err()
}

// givenUp returns the encodes that the copy may still have of these packs' studies, by study.
func (v *survey) givenUp(ctx context.Context, packs []lostPack) (map[string][]place.EncodeID, error) {
	if len(packs) == 0 || !v.hasCopy() {
		return nil, nil
	}
	var studies []string
	for _, p := range packs {
		studies = append(studies, p.study)
	}
	return backup.GivenUp(ctx, v.cat, studies)
}

// findEarlier fills v.earlier from the backup. Only a pack's row has its key, if it predates edition 6.
func (v *survey) findEarlier(ctx context.Context, packs []lostPack, given map[string][]place.EncodeID) error {
	wanted, since := map[place.EncodeID]bool{}, v.state.Backup
	for _, p := range packs {
		for _, encode := range given[p.study] {
			if _, known := v.earlier[encode]; known {
				continue
			}
			if wanted[encode] = true; p.sealed.Before(since) {
				since = p.sealed
			}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	err := v.cfg.Backups.CopyRows(ctx, since.Add(-backup.ClockMargin), catalog.PackRows(func(p *catalog.Pack) {
		if wanted[p.Encode] {
			v.earlier[p.Encode] = p
		}
	}))
	var unread error
	for encode := range wanted {
		if _, found := v.earlier[encode]; found {
			continue
		}
		p, failed := v.describe(ctx, encode)
		if unread = cmp.Or(unread, failed); failed == nil && (p != nil || err == nil) {
			v.earlier[encode] = p
		}
	}
	return cmp.Or(unread, err)
}

// describe returns a pack in the copy that was sealed and replaced between two steps of the backup. It
// returns nil if the copy lacks the pack, or if its key cannot be derived.
func (v *survey) describe(ctx context.Context, encode place.EncodeID) (*catalog.Pack, error) {
	h, found, err := v.cfg.Copier.ShardHeader(ctx, encode)
	if !found {
		return nil, err
	}
	shards := make([]stray, h.Geometry.K)
	for i := range shards {
		shards[i].Header = h
		shards[i].Index = i
	}
	p, err := v.assemble(shards)
	if err != nil {
		return nil, err
	}
	if has, err := v.cfg.Copier.HasPack(ctx, &p); !has {
		return nil, err
	}
	switch p.SealedAt, err = v.cfg.Sealer.FirstArrival(ctx, seal.Found{Pack: p}); {
	case errors.Is(err, erasure.ErrPackCorrupt):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &p, nil
}

// reinstateOne tries each encode in the place of a lost pack. unread is the error of findEarlier.
// It returns seal.ErrOtherVersions only if no other encode may still fit.
func (v *survey) reinstateOne(ctx context.Context, p lostPack, encodes []place.EncodeID, unread error) (taken bool, failure error) {
	var unfit error
	for _, encode := range encodes {
		earlier, known := v.earlier[encode]
		if !known {
			failure = cmp.Or(failure, unread)
		}
		if earlier == nil {
			continue
		}
		has, err := v.cfg.Copier.HasPack(ctx, earlier)
		if has && !retrieve.ShardsOf(earlier).Decodable(v.nodes.backOrRemoved) {
			err = errAbsent
		} else if has {
			taken, err = v.cfg.Sealer.Reinstate(ctx, earlier, p.id)
		}
		if taken {
			v.env.Log.Info("lost pack replaced by its earlier form from the off-ring copy", "pack", p.id, "earlier", earlier.ID)
			return true, nil
		}
		if errors.Is(err, seal.ErrOtherVersions) {
			unfit = err
		} else {
			failure = errors.Join(failure, err)
		}
	}
	return false, cmp.Or(failure, unfit)
}
