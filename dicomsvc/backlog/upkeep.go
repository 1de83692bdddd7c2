package backlog

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// An Upkeep does the queue's periodic chores. It drops outdated readers, replays records that were
// unreadable, and fetches damaged journal records from their other holders, so that an unsealed
// version has two copies again. It belongs to one goroutine.
type Upkeep struct {
	queue     *Queue
	retryAt   time.Time // of the damaged records
	compareAt time.Time // of the catalog with the journal
}

// NewUpkeep returns the queue's upkeep. The caller makes just one, after Replay.
func (q *Queue) NewUpkeep() *Upkeep {
	return &Upkeep{queue: q, compareAt: q.cfg.Now().Add(mendCompareFirst)}
}

// Do runs the chores that are due. Call it every few seconds.
func (m *Upkeep) Do(ctx context.Context) {
	q := m.queue
	q.expireOverlay()
	q.replayAgain()
	var unread error
	if n := len(q.unreplayed); n > 0 {
		unread = fmt.Errorf("%d journal records cannot be read; check the disk", n)
	}
	q.cfg.Ring.Jobs().Report(ctx, "replay the journal", unread)
	now := q.cfg.Now()
	if !now.Before(m.retryAt) {
		var failed error
		for _, key := range q.store.Journal().Corrupt() {
			if err := m.damaged(ctx, catalog.VersionID(key)); err != nil && ctx.Err() == nil {
				q.cfg.Log.Error("repair of a damaged journal record failed; retrying", "version", catalog.VersionID(key), "err", err)
				m.retryAt, failed = now.Add(mendRetry), err
			}
		}
		q.cfg.Ring.Jobs().Report(ctx, "repair journal records", failed)
	}
	if now.Before(m.compareAt) {
		return
	}
	m.compareAt = now.Add(mendCompareEvery)
	q.cfg.Ring.Jobs().Report(ctx, "compare the journal with the catalog", m.compare(ctx))
}

// damaged mends one record that the journal calls corrupt. One that the catalog does not know is left: its
// other holder offers it, or it was never acknowledged.
func (m *Upkeep) damaged(ctx context.Context, v catalog.VersionID) error {
	l, err := m.queue.catalog.Find(ctx, v)
	switch {
	case status.IsNotFound(err):
		return nil
	case err != nil:
		return err
	case l.State == catalog.VersionSealed:
		m.queue.store.Journal().Drop(journal.Key(v))
		return nil
	}
	return m.refetch(ctx, l)
}

// compare looks for unsealed versions that this node is listed for and does not have: damage that took a
// record away without a trace.
func (m *Upkeep) compare(ctx context.Context) error {
	q := m.queue
	var missing []catalog.Located
	unsealed, err := q.catalog.Unsealed(ctx)
	if err != nil {
		return err
	}
	for _, due := range unsealed {
		for l, err := range q.catalog.Versions(ctx, due.Study, "") {
			if err != nil {
				return err
			}
			if l.State != catalog.VersionJournalled || !slices.Contains(l.Holders, q.cfg.Ring.Self()) {
				continue
			}
			if _, here := q.store.Journal().Stat(journal.Key(l.Instance.Version)); !here && len(missing) < mendItemsMax {
				missing = append(missing, l)
			}
		}
	}
	var errs []error
	for _, l := range missing {
		if err := m.refetch(ctx, l); err != nil {
			errs = append(errs, fmt.Errorf("version %s: %w", l.Instance.Version, err))
		}
	}
	return errors.Join(errs...)
}

// refetch journals a version again from another holder.
func (m *Upkeep) refetch(ctx context.Context, l catalog.Located) error {
	q := m.queue
	item, err := m.fetchFrom(ctx, l, l.Holders)
	if errors.Is(err, status.ErrCorrupt) || errors.Is(err, erasure.ErrOtherForm) { // try each copy separately
		for _, holder := range l.Holders {
			if one, oneErr := m.fetchFrom(ctx, l, []place.NodeID{holder}); oneErr == nil {
				item, err = one, nil
				break
			}
		}
	}
	if err != nil {
		return err
	}
	q.cfg.Stats.Mended.Add(1)
	q.cfg.Log.Info("journal record fetched again from another holder", "version", l.Instance.Version, "bytes", l.Instance.Size)
	item.Holders = []place.NodeID{q.cfg.Ring.Self()}
	q.pending.add(item, q.cfg.Now())
	return nil
}

func (m *Upkeep) fetchFrom(ctx context.Context, l catalog.Located, holders []place.NodeID) (catalog.AddItem, error) {
	from, err := m.queue.store.OpenStoredElsewhere(ctx, journal.Key(l.Instance.Version), l.Instance.Size, holders)
	if err != nil {
		return catalog.AddItem{}, status.FromStore(err)
	}
	return m.queue.JournalAgain(ctx, l, from)
}

// JournalAgain copies the stored bytes of a known version into this node's journal, so a compressed
// copy stays compressed. It checks the digest of the data set and rebuilds the note. It closes from.
func (q *Queue) JournalAgain(ctx context.Context, l catalog.Located, from erasure.Object) (item catalog.AddItem, err error) {
	o := retrieve.NewObject(ctx, l, from)
	defer o.Close()
	to := q.store.Journal().Begin()
	defer to.Abort()
	hash := sha256.New()
	data := o.Tee(to)
	defer data.Close()
	in := io.TeeReader(data, hash)
	scanner := dicom.NewScanner(in, l.Instance.TransferSyntaxUID, dicom.Limits{})
	header, err := scanner.Header()
	if err != nil {
		return item, fmt.Errorf("read header: %w", err)
	}
	dicom.NameCharset(header, q.cfg.Directory.Charset(&l.Instance))
	facts, err := dicom.ExtractFacts(header)
	if err != nil {
		return item, fmt.Errorf("read header: %w", err)
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		return item, err
	}
	if [sha256.Size]byte(hash.Sum(nil)) != l.Instance.Digest {
		return item, fmt.Errorf("%w: SHA-256 differs from the one recorded at arrival", status.ErrCorrupt)
	}
	known := &l.Instance
	item, err = NewItem(facts, catalog.Instance{
		TransferSyntaxUID: known.TransferSyntaxUID, Digest: known.Digest, Size: known.Size, PixelOffset: known.PixelOffset,
		PatientKey: known.PatientKey, ReceivedAt: known.ReceivedAt, ReceivedBy: known.ReceivedBy, CallingAE: known.CallingAE,
	})
	if err != nil {
		return item, err
	}
	note, err := catalog.EncodeItem(item)
	if err != nil {
		return item, err
	}
	if err := to.Commit(ctx, journal.Key(l.Instance.Version), note); err != nil {
		return item, status.FromStore(err)
	}
	return item, nil
}
