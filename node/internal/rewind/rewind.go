// Package rewind prepares an earlier catalog from a backup to take the place of a poisoned one.
//
// All decisions in between are undone, except erasures, holds, a freeze and revocations. What describes
// the machines and their keys comes from the newest catalog. A new table or setting goes back, unless
// this package or catalog.Rewind names it.
//
// The images that were stored in between are not in the result. The caller adopts their packs, and the
// journals offer the rest.
package rewind

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

type rewind struct {
	*catalog.Rewind
	now   time.Time
	notes []string
}

// Apply changes earlier, and only reads newest. No ring may use either. The applied index stays as it is.
// The notes are sentences for the admin, without patient data. After an error, discard earlier.
func Apply(ctx context.Context, earlier, newest *catalog.Catalog, now time.Time) (notes []string, err error) {
	w := &rewind{now: now}
	err = catalog.RewindTo(earlier, newest, now, func(r *catalog.Rewind) error {
		w.Rewind = r
		for _, step := range []func(context.Context) error{w.archive, w.settings, w.records, w.tokens, w.users, w.signIn, w.senders, w.trusted} {
			if err := step(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("return the catalog to an earlier time: %w", err)
	}
	return w.notes, nil
}

func (w *rewind) count(n int, format string) {
	if n > 0 {
		w.notes = append(w.notes, fmt.Sprintf(format, n))
	}
}

func (w *rewind) archive(ctx context.Context) error {
	erased, err := identity.ErasedSince(ctx, w.Rewind)
	if err != nil {
		return err
	}
	n, err := w.Keep(ctx, erased)
	if err != nil {
		return err
	}
	held, err := inbox.Rewind(ctx, w.Rewind, w.now)
	if err != nil {
		return err
	}
	w.count(n.Erasures, "Erasures that stay done: %d. Run osteon erase finish after the restore.")
	w.count(n.Unfinished, "Erasures that had begun, and go on after the restore unless you withdraw them: %d.")
	w.count(n.Requests, "Requests that were made or approved since, and need that again: %d.")
	w.count(n.Deletions, "Deletions of studies, series or instances that are undone: %d. Their images can be read only if a disk or the off-ring copy still has them.")
	w.count(n.Corrections, "Corrections, merges and moves that are set back to that time: %d. The audit log lists them; repeat those that were right.")
	w.count(n.Doubted, "Studies whose patient is in question, because a decision about it is undone: %d. Answer them with osteon qc list.")
	w.count(held, "HL7 messages that are kept but not applied: %d. List them with osteon hl7 log --state failed. Apply the right ones with osteon hl7 replay within 30 days, oldest first.")
	return identity.EraseAgain(ctx, w.Rewind, erased)
}

func (w *rewind) settings(ctx context.Context) (err error) {
	for _, prefix := range []string{
		setting.CA.Name(), setting.CAKey.Name(), setting.FormerCAs.Name(), "ring/trust/", setting.Escrow.Name(),
		setting.KeyExports.Name(), setting.Unlinked.Name(), setting.Memberships.Prefix(), setting.Vacancies.Prefix(),
	} {
		err = cmp.Or(err, w.Settings(ctx, prefix, func(_ string, _, last []byte) []byte {
			if prefix == setting.Escrow.Name() {
				w.notes = append(w.notes, "The recovery keys were changed since, and stay changed. Check them with osteon key escrow.")
			}
			return last
		}))
	}
	for _, prefix := range []string{ // these never lose an entry
		setting.ErasedPeople.Prefix(), setting.ErasedIDs.Prefix(), setting.SparedRecords.Prefix(), setting.DeidKey.Prefix(),
		setting.SessionEnded.Prefix(), setting.SessionCutoff.Prefix(), setting.SignInRequired.Name(),
	} {
		err = cmp.Or(err, w.Settings(ctx, prefix, func(_ string, old, last []byte) []byte {
			if last == nil || old != nil && prefix == setting.DeidKey.Prefix() {
				return old
			}
			return last
		}))
	}
	return err
}

// records keeps what has left the ring: a link stays revoked or locked, and a pseudonym still leads back.
func (w *rewind) records(ctx context.Context) error {
	var sends int
	err1 := w.Records(ctx, catalog.WorkShare, func(_, last catalog.WorkRecord) error {
		id, _, _ := strings.Cut(last.Key, " ") // the wrong PINs of a link are counted in a second record
		if link, err := w.Earlier.Record(ctx, last.Kind, id); err != nil || link.Number == 0 && last.Number != 0 {
			return err
		}
		return w.Take(last)
	})
	err2 := w.Records(ctx, catalog.WorkPseudonym, func(old, last catalog.WorkRecord) error {
		if old.Number != 0 {
			return nil
		}
		return w.Take(last)
	})
	err3 := w.Records(ctx, catalog.WorkSend, func(old, last catalog.WorkRecord) error {
		if old.Number != 0 && last.Number != 0 {
			sends++
		}
		return nil
	})
	w.count(sends, "Queue entries that may have been sent or cancelled since, and are as they were: %d. Check the queue before you end the restore.")
	// A batch must not run again after it has ended or was cancelled.
	err4 := w.Records(ctx, catalog.WorkBatch, func(_, last catalog.WorkRecord) error { return w.Take(last) })
	return cmp.Or(err1, err2, err3, err4, w.uploads(ctx))
}

// uploads keeps the newest state of uploads, because the disks have it. An upload link keeps its
// revocation and its spent quota, and a link that was made since is dropped.
func (w *rewind) uploads(ctx context.Context) error {
	return w.Records(ctx, catalog.WorkUpload, func(old, last catalog.WorkRecord) error {
		if isLink := !strings.Contains(last.Key, " "); isLink && old.Number == 0 {
			return nil
		}
		return w.Take(last)
	})
}
