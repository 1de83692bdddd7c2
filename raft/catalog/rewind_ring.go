package catalog

import (
	"context"
	"slices"
	"time"

	"osteon/erasure/place"
)

// This file holds the steps of a Rewind that concern the machines and the outside world.

// The ring may have given out numbers after its last backup. A Rewind leaves out this many.
const (
	changesSkipped     = 1 << 16
	correctionsSkipped = 1000
)

// keepRing takes the machines and their keys, and what modalities have reported or asked for.
func (w *Rewind) keepRing(ctx context.Context) error {
	prefixes := [][]byte{
		keyText(tableSetting, SettingEdition),
		append(keyOf(tableEnvelope), byte(WorkPerformed)), keyTaggedOf(WorkPerformed),
		append(keyOf(tableErrand), errandAnswered), append(keyOf(tableErrand), errandAnsweredNumber),
	}
	for _, t := range []table{
		tableNode, tableDisk, tableDuty, tablePause, tableLeft, tableKeyEpoch, tableNodeKeys, tableDrill,
		tablePerformed, tablePerformedMessage, tableStepStatus, tableErasedStep, tableWorkEvent, tableCommitment,
	} {
		prefixes = append(prefixes, keyOf(t))
	}
	for _, name := range []string{metaDuties, metaRegistry, metaWork, metaWorkEvents, metaPerformed, metaAnswered, metaCommitments, metaDeleted} {
		prefixes = append(prefixes, keyMeta(name))
	}
	return firstError(w.mirror(ctx, prefixes...), w.diff(ctx, keyOf(tableToken), func(key, _, _ []byte) error {
		w.s.delete(key) // it was made, used or voided since
		return nil
	}))
}

// keepPacks takes the key and the placement of each pack that both catalogs have.
func (w *Rewind) keepPacks(ctx context.Context) error {
	return w.diff(ctx, keyOf(tablePack), func(key, old, _ []byte) error {
		if old == nil {
			return nil
		}
		pack, err := decodePackRow(old)
		if err != nil {
			return err
		}
		last, _, err := w.n.packByID(pack.ID) // a restore in between may have given it another number
		if last == nil || err != nil || last.Encode != pack.Encode {
			return err
		}
		pack.WrappedKey, pack.Placement, pack.Generation = last.WrappedKey, last.Placement, last.Generation
		w.s.set(key, pack.encode())
		encode, err := w.n.get(keyID(tableEncode, pack.Encode))
		w.s.set(keyID(tableEncode, pack.Encode), encode)
		return err
	})
}

// SkipNumbers prepares a restored catalog that no ring uses yet. Clients may hold numbers of changes and
// corrections from after its backup.
func (c *Catalog) SkipNumbers(ctx context.Context, now time.Time) error {
	return RewindTo(c, c, now, func(w *Rewind) error { return w.keepNumbers(ctx) })
}

// keepNumbers makes sure that no number of a correction or a change is given out twice.
func (w *Rewind) keepNumbers(ctx context.Context) error {
	corrections, err1 := w.n.count(metaCorrections)
	if corrections > 0 {
		w.s.setCount(metaCorrections, corrections+correctionsSkipped)
	}
	last, err2 := w.n.count(metaChanges)
	row, err3 := w.n.get(keyChange(last))
	if err := firstError(err1, err2, err3); row == nil || err != nil {
		return err
	}
	latest, err := decodeChangeRow(keyChange(last), row)
	if err != nil {
		return err
	}
	last += changesSkipped
	w.s.setCount(metaChanges, last)
	for c, err := range eachRowIn(ctx, w.Earlier.Reader, keyChange(0), keyChange(max(last, changesKept)-changesKept+1), decodeChangeRow) {
		if err == nil && len(w.s.writes) >= rewoundAtOnce {
			err = w.commit()
		}
		if err = firstError(err, w.s.forgetChange(c.Number+changesKept)); err != nil {
			return err
		}
	}
	return w.s.change(ChangeCorrected, latest.StudyInstanceUID, "") // readers expect an entry at the last number
}

// keepSafeguards keeps the holds and the freeze of both catalogs, except holds on erased studies.
func (w *Rewind) keepSafeguards(ctx context.Context) error {
	keep := func(key, _, last []byte) error {
		if target, _ := keyStringAt(key, 0); last != nil || w.Erased(target) {
			w.s.set(key, last)
		}
		return nil
	}
	return firstError(w.diff(ctx, keyOf(tableHold), keep), w.diff(ctx, keyText(tableSafeguard, safeguardFrozen), keep))
}

// keepCopyState takes what the ring knows of its off-ring copies. A pack that a restore has reinstated
// since stays listed as given up, so that the next restore finds it too.
func (w *Rewind) keepCopyState(ctx context.Context) error {
	reinstated := map[string][]byte{}
	err := w.diff(ctx, appendKeyPrefix(keyOf(tableSetting), settingLeft), func(key, old, last []byte) error {
		if last != nil || len(old) <= len(place.EncodeID{}) {
			return nil
		}
		e, err := w.n.encodeRow(place.EncodeID(old[1:]))
		if e != nil && e.State == EncodeSealed {
			reinstated[string(key)] = slices.Clone(old)
		}
		return err
	})
	err = firstError(err, w.mirror(ctx, appendKeyPrefix(keyOf(tableSetting), SettingOfCopy)))
	for key, row := range reinstated {
		w.s.set([]byte(key), row)
	}
	return err
}

// keepCopies protects the packs that are live again, and lets the shards of erased ones go.
func (w *Rewind) keepCopies(ctx context.Context) error {
	return w.diff(ctx, keyOf(tableEncode), func(_, old, last []byte) error {
		row := old
		if row == nil {
			row = last
		}
		e, err := decodeEncodeRow(row)
		if err != nil {
			return err
		}
		if old != nil && e.State == EncodeSealed {
			w.s.keepInCopies(e.Study, e.EncodeRecord.Encode)
		} else if last != nil && w.Erased(e.Study) {
			if e, err = decodeEncodeRow(last); err == nil && e.State >= EncodeAborted {
				w.s.putEncode(e)
			}
		}
		return err
	})
}
