package seal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// HotStatus describes the hot copies: sealed instances that are also in this node's journal.
type HotStatus struct {
	Instances int   `json:"instances"`
	Bytes     int64 `json:"bytes"`
	// Allowed is how many bytes may be there now: less than the configuration says where the disk is filling.
	Allowed int64 `json:"allowed_bytes"`
	// Waiting studies are to be brought here; Brought counts the instances that were since the node started.
	Waiting int   `json:"waiting_studies"`
	Brought int64 `json:"brought"`
	// Why is why the last study was not brought whole, empty when it was.
	Why string `json:"why,omitempty"`
}

// WarmerConfig is what a Warmer needs. All fields are required.
type WarmerConfig struct {
	Catalog *catalog.Catalog
	Store   *erasure.Store
	Source  *retrieve.Source
	Backlog *backlog.Queue
	Meter   *load.Meter
	Now     func() time.Time
	Log     *slog.Logger
}

// A Warmer copies sealed studies into this node's journal as hot copies: studies that an admin
// asked for, and studies that clients read here. Its queue does not survive a restart. It is safe
// for concurrent use.
type Warmer struct {
	cfg  WarmerConfig
	pace *load.Pace
	wake chan struct{}

	mu      sync.Mutex
	asked   []string             // studies, in order
	reads   map[string]time.Time // studies that were read from packs, and when last
	brought int64
	why     string
}

// NewWarmer returns a Warmer.
func NewWarmer(cfg WarmerConfig) *Warmer {
	return &Warmer{cfg: cfg, pace: cfg.Meter.Pace(warmRate), wake: make(chan struct{}, 1), reads: map[string]time.Time{}}
}

// Warm queues a study to be copied into this node's journal, so that it can be read without any
// other node. It does not wait, and reports whether the whole study is here already. It returns
// status.ErrNotFound for an unknown study, status.ErrFull if hot copies have no space for it, and
// status.ErrLimit if the queue is full.
func (w *Warmer) Warm(ctx context.Context, study string) (here bool, err error) {
	_, err = w.cfg.Catalog.Study(ctx, study)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, fmt.Errorf("%w: %w", status.ErrNotFound, err)
	}
	if err != nil {
		return false, err
	}
	cold, size, err := w.cold(ctx, study)
	if err != nil || len(cold) == 0 {
		return err == nil, err
	}
	if allowed := w.cfg.Store.HotAllowed(); size > allowed {
		return false, fmt.Errorf("%w: the study has %d bytes, and hot copies may take %d here: see journal.hot_bytes", status.ErrFull, size, allowed)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case slices.Contains(w.asked, study):
		return false, nil
	case len(w.asked) >= warmStudiesMax:
		return false, fmt.Errorf("%w: %d studies are already queued for this node's cache", status.ErrLimit, len(w.asked))
	}
	w.asked = append(w.asked, study)
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return false, nil
}

// cold returns the instances of a study that are not in this node's journal. The others count as
// used now. size is the space that the hot copies of all take. They keep the form that they have in
// their packs. An unsealed instance counts with its size as received.
func (w *Warmer) cold(ctx context.Context, study string) (cold []catalog.Located, size int64, err error) {
	for l, err := range w.cfg.Catalog.Served(ctx, study, "") {
		if err != nil {
			return nil, 0, err
		}
		size += cmp.Or(l.Entry.Size, l.Instance.Size)
		if !w.cfg.Store.Journal().Touch(journal.Key(l.Instance.Version)) {
			cold = append(cold, l.Located)
		}
	}
	return cold, size, nil
}

// Status returns the size of the hot copies and the state of the queue.
func (w *Warmer) Status() HotStatus {
	j := w.cfg.Store.Journal().Stats()
	w.mu.Lock()
	defer w.mu.Unlock()
	return HotStatus{Instances: j.Released, Bytes: j.HotBytes, Allowed: w.cfg.Store.HotAllowed(), Waiting: len(w.asked), Brought: w.brought, Why: w.why}
}

// NoteRead records that an instance of a study was read from its pack. It ignores reads by admins
// and by the ring itself, which do not predict further reads.
func (w *Warmer) NoteRead(p catalog.Principal, study string) {
	if p.Kind == catalog.PrincipalPerson || p.Kind == catalog.PrincipalSystem || p.Kind == catalog.PrincipalNode {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.reads[study]; known || len(w.reads) < warmStudiesMax {
		w.reads[study] = w.cfg.Now()
	}
}

// Run copies the queued studies until ctx ends.
func (w *Warmer) Run(ctx context.Context) {
	tick := time.NewTicker(warmRest)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-tick.C:
		}
		for study := w.next(); study != "" && ctx.Err() == nil; study = w.next() {
			err := w.bring(ctx, study)
			w.ended(study, err)
			if err != nil && ctx.Err() == nil {
				w.cfg.Log.Warn("study only partly cached", "err", err)
			}
		}
	}
}

// next returns a study to bring, "" when there is none.
func (w *Warmer) next() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.asked) > 0 {
		return w.asked[0]
	}
	now := w.cfg.Now()
	for study, at := range w.reads {
		if now.Sub(at) >= warmRest {
			return study
		}
	}
	return ""
}

func (w *Warmer) ended(study string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.asked) > 0 && w.asked[0] == study {
		w.asked = w.asked[1:]
		w.why = ""
		if err != nil {
			w.why = err.Error()
		}
	}
	delete(w.reads, study)
}

// bring journals the sealed instances of a study that are not here.
func (w *Warmer) bring(ctx context.Context, study string) error {
	cold, size, err := w.cold(ctx, study)
	if status.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if w.isRead(study) && size > w.cfg.Store.HotAllowed()/warmPart {
		return nil
	}
	for _, l := range cold {
		if l.State != catalog.VersionSealed { // its turn comes when it is asked for again
			continue
		}
		if err := w.pace.Wait(ctx, l.Entry.Size); err != nil {
			return err
		}
		if err := w.instance(ctx, l); err != nil {
			return err
		}
	}
	return w.cfg.Store.Evict()
}

func (w *Warmer) isRead(study string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.asked) == 0 || w.asked[0] != study
}

func (w *Warmer) instance(ctx context.Context, l catalog.Located) error {
	if err := w.cfg.Store.Ready(); err != nil { // the room is for senders
		return status.FromStore(err)
	}
	key := journal.Key(l.Instance.Version)
	if _, here := w.cfg.Store.Journal().Stat(key); here { // sent again meanwhile
		return nil
	}
	from, err := w.cfg.Source.OpenPacked(ctx, l)
	if status.IsNotFound(err) { // its pack may have been replaced meanwhile
		if now, unknown := w.cfg.Catalog.Find(ctx, l.Instance.Version); unknown == nil && now.State == catalog.VersionSealed {
			l.Pack, l.Entry = now.Pack, now.Entry
			from, err = w.cfg.Source.OpenPacked(ctx, l)
		}
	}
	if err != nil {
		return err
	}
	if _, err := w.cfg.Backlog.JournalAgain(ctx, l, from); err != nil {
		return err
	}
	now, err := w.cfg.Catalog.Find(ctx, l.Instance.Version)
	if err != nil && !status.IsNotFound(err) {
		return err
	}
	if err == nil && now.State == catalog.VersionSealed { // else it was sent again, and this may be one of its two copies
		w.cfg.Store.Journal().Release(key)
	}
	if err := w.cfg.Backlog.SettleDeletion(ctx, l.Instance.Version); err != nil && !errors.Is(err, context.Canceled) { // it may have been deleted meanwhile
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.brought++
	return nil
}
