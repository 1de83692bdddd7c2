package dicomsvc

import "osteon/dicomsvc/offsite"

// This file wires the background services that look after stored data.

func (a *Archive) offsiteConfig() offsite.Config {
	return offsite.Config{
		Policy: a.cfg.Copy, RingID: a.cfg.Ring, Ring: a.ring, Catalog: a.catalog, Store: a.store,
		Meter: &a.meter, Local: a.cfg.Local, Now: a.cfg.Now, Rand: a.cfg.Rand, Log: a.cfg.Log,
		PackRef: a.source.PackRef, Verify: a.patrol.attend, Rebuilt: a.repairs.madeBytes.Load, Pin: a.pin.set,
	}
}
