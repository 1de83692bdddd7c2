package dicomsvc

import (
	"context"
	"time"

	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/repair"
	"osteon/dicomsvc/seal"
	"osteon/raft/catalog"
)

// This file wires the background services that look after stored data.

func (a *Archive) sealConfig() seal.Config {
	return seal.Config{
		Directory: a.cfg.Directory, CopyKeep: func() time.Duration { return a.copier.Keeps() },
		CopyWaits: func() time.Time { s, _ := a.copier.Status(); return s.Oldest },
		Policy:    a.cfg.Seal, RingID: a.cfg.Ring, Ring: a.ring, Catalog: a.catalog, Vault: a.cfg.Vault,
		Store: a.store, Source: a.source, Backlog: a.backlog, Meter: &a.meter, Commitments: a.commitments,
		Compressor: a.compressor,
		Endangered: a.repairer.IsEndangered, Unrepairable: a.scrubber.IsUnrepairable,
		Awaited:    a.repairer.TakeReseals,
		LostShards: func() int { return a.repairer.Status().Awaited },
		Now:        a.cfg.Now, Rand: a.cfg.Rand, Log: a.cfg.Log,
	}
}

func (a *Archive) warmerConfig() seal.WarmerConfig {
	return seal.WarmerConfig{
		Catalog: a.catalog, Store: a.store, Source: a.source, Backlog: a.backlog, Meter: &a.meter,
		Now: a.cfg.Now, Log: a.cfg.Log,
	}
}

func (a *Archive) repairConfig() repair.Config {
	return repair.Config{
		Policy: a.cfg.Repair, Ring: a.ring, Catalog: a.catalog, Store: a.store, Local: a.cfg.Local,
		Unreadable:  func(p *catalog.Pack) bool { return a.sealer.CannotRead(p) },
		ResealAfter: a.cfg.Seal.Anew, Now: a.cfg.Now, Log: a.cfg.Log,
	}
}

func (a *Archive) scrubberConfig() repair.ScrubberConfig {
	return repair.ScrubberConfig{
		Policy: a.cfg.Scrub, Ring: a.ring, Catalog: a.catalog, Meter: &a.meter, Local: a.cfg.Local,
		HasCopy: func() bool { return a.copier.Keeps() > 0 }, Now: a.cfg.Now, Log: a.cfg.Log,
	}
}

func (a *Archive) offsiteConfig() offsite.Config {
	return offsite.Config{
		Policy: a.cfg.Copy, RingID: a.cfg.Ring, Ring: a.ring, Catalog: a.catalog, Store: a.store,
		Meter: &a.meter, Local: a.cfg.Local, Now: a.cfg.Now, Rand: a.cfg.Rand, Log: a.cfg.Log,
		PackRef: a.source.PackRef, Verify: a.scrubber.Verify, Pin: a.sealer.Pin, OfferDamaged: a.scrubber.OfferDamaged,
		Back: func() offsite.BackStatus {
			s := a.scrubber.Shortfall()
			return offsite.BackStatus{Looked: s.Looked, Left: s.Left, Failed: s.Failed, Stranded: s.Stranded}
		},
		Rebuilt: func() int64 { return a.repairer.Status().MadeBytes },
	}
}

// lateCopier gives the Source a Copier, which is made after it.
type lateCopier struct{ archive *Archive }

func (l lateCopier) Answers(ctx context.Context) bool {
	return l.archive.copier.Answers(ctx)
}

func (l lateCopier) HasPack(ctx context.Context, p *catalog.Pack) (bool, error) {
	return l.archive.copier.HasPack(ctx, p)
}
