package seal

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/status"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// releaseLoop frees journal records whose versions an applied Seal lists, collects the shards of encodes
// that the catalog calls aborted or superseded, and mends what is damaged in the journal.
func (s *Sealer) releaseLoop(ctx context.Context) {
	tick := time.NewTicker(releaseTick)
	defer tick.Stop()
	var seen uint64
	again := false // something is left to be done although nothing is applied
	evictAt := s.cfg.Now().Add(evictEvery)
	upkeep := s.cfg.Backlog.NewUpkeep()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		upkeep.Do(ctx)
		applied := s.cfg.Catalog.Applied()
		if now := s.cfg.Now(); applied == seen && !again && len(s.weak.some(applied)) == 0 {
			fits := s.cfg.Store.Journal().Stats().HotBytes+s.cfg.Store.Cache().Bytes() <= s.cfg.Store.HotAllowed()
			if evictAt.After(now) && fits && !errors.Is(s.cfg.Store.Ready(), journal.ErrFull) {
				continue
			}
			evictAt = now.Add(evictEvery)
			s.cfg.Ring.Jobs().Report(ctx, "free journal space", s.cfg.Store.Evict())
			continue
		}
		seen = applied
		released := s.release(ctx)
		s.cfg.Ring.Jobs().Report(ctx, "free journal space", released)
		open, err := s.collectEncodes(ctx) // these may become stale
		s.cfg.Ring.Jobs().Report(ctx, "remove unused shards", err)
		again = open || released != nil
	}
}

// release marks the journal records of what was sealed since the last time as evictable and evicts.
func (s *Sealer) release(ctx context.Context) error {
	err := s.cfg.Backlog.SettleDeletions(ctx)
	if err == nil || errors.Is(err, backlog.ErrReadFailed) { // one bad sector is not to fill the journal
		err = errors.Join(err, s.releaseNewlySealed(ctx))
	}
	return errors.Join(err, s.cfg.Store.Evict())
}

// releaseNewlySealed is ReleasePack for the packs that were mended or sealed since the last time.
func (s *Sealer) releaseNewlySealed(ctx context.Context) error {
	if err := s.releaseMended(ctx); err != nil {
		return err
	}
	for {
		deletions, err := s.cfg.Catalog.Deletions(ctx)
		if err != nil {
			return err
		}
		packs, last, err := s.cfg.Catalog.SealedAfter(ctx, s.released, releasePacksMax)
		if err != nil {
			return err
		}
		for _, p := range packs {
			if err := s.ReleasePack(ctx, p, deletions); err != nil {
				return err
			}
		}
		if last == s.released {
			return nil
		}
		s.released = last
	}
}

// ReleasePack marks this node's journal records of a pack as evictable, unless they still add to
// what the pack survives. deletions is the catalog's count of deletions from before p was read.
func (s *Sealer) ReleasePack(ctx context.Context, p catalog.Contents, deletions uint64) error {
	s.cfg.Source.Forget(p.Versions)
	held := slices.DeleteFunc(p.Versions, func(v catalog.VersionID) bool {
		_, held := s.cfg.Store.Journal().Stat(journal.Key(v))
		return !held
	})
	if len(held) == 0 {
		return nil
	}
	free, err := s.replaces(ctx, p.Pack)
	if err != nil && !status.IsNotFound(err) { // sealed anew meanwhile: that pack's turn comes
		return err
	}
	if !free {
		s.weak.add(p.Pack)
		return nil
	}
	now, err := s.cfg.Catalog.Deletions(ctx)
	if err != nil {
		return err
	}
	for _, v := range held {
		if now != deletions { // the record may be of an arrival after its deletion, which no pack has
			if l, err := s.cfg.Catalog.Find(ctx, v); err != nil && !status.IsNotFound(err) {
				return err
			} else if l.Pack != p.Pack {
				continue
			}
		}
		s.cfg.Store.Journal().Release(journal.Key(v))
	}
	return nil
}

// releaseSealed is ReleasePack for sealed versions whose packs have to be looked up.
func (s *Sealer) releaseSealed(ctx context.Context, versions []catalog.VersionID) error {
	return s.ReleaseFound(ctx, versions, func(*catalog.Located) {})
}

// ReleaseFound looks versions up in the catalog, calls see for each that it finds, and releases the
// sealed ones as ReleasePack does.
func (s *Sealer) ReleaseFound(ctx context.Context, versions []catalog.VersionID, see func(*catalog.Located)) error {
	deletions, err := s.cfg.Catalog.Deletions(ctx)
	if err != nil {
		return err
	}
	packs := map[place.PackID][]catalog.VersionID{}
	for l, err := range s.cfg.Catalog.FindEach(ctx, versions) {
		if err != nil {
			return err
		}
		if see(&l); l.State == catalog.VersionSealed {
			packs[l.Pack] = append(packs[l.Pack], l.Instance.Version)
		}
	}
	for pack, versions := range packs {
		if err := s.ReleasePack(ctx, catalog.Contents{Pack: pack, Versions: versions}, deletions); err != nil {
			return err
		}
	}
	return nil
}
