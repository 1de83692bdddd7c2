package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/load"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// HotStatus is what this node has in its journal of studies that are sealed: they are read from here, without other nodes.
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

// warming brings sealed studies into this node's journal as hot copies: those that somebody asked for, and those that are read here. What waits is
// forgotten at the node's end.
type warming struct {
	archive *Archive
	pace    *load.Pace
	wake    chan struct{}

	mu      sync.Mutex
	asked   []string             // studies, in order
	reads   map[string]time.Time // studies that were read from packs, and when last
	brought int64
	why     string
}

func (w *warming) init(a *Archive) {
	w.archive, w.wake, w.reads = a, make(chan struct{}, 1), map[string]time.Time{}
	w.pace = a.meter.Pace(warmRate)
}

// Warm has all of a study brought into this node's journal, so that it can be read here without any other node for as long as hot copies last. It
// reports whether all is here already, and does not wait for the rest. Errors: ErrNotFound, ErrFull when hot copies have no room for it, ErrLimit when
// too many studies wait.
func (a *Archive) Warm(ctx context.Context, study string) (here bool, err error) {
	s, err := a.catalog.Study(ctx, study)
	if err != nil {
		return false, decisionError(err)
	}
	cold, err := a.cold(ctx, study)
	if err != nil || len(cold) == 0 {
		return err == nil, err
	}
	if allowed := a.store.HotAllowed(); s.Bytes > allowed {
		return false, fmt.Errorf("%w: the study has %d bytes, and hot copies may take %d here: see journal.hot_bytes", ErrFull, s.Bytes, allowed)
	}
	w := &a.warming
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case slices.Contains(w.asked, study):
		return false, nil
	case len(w.asked) >= warmStudiesMax:
		return false, fmt.Errorf("%w: %d studies are to be brought here already", ErrLimit, len(w.asked))
	}
	w.asked = append(w.asked, study)
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return false, nil
}

// cold returns the instances of a study that are not in this node's journal. The others count as used now.
func (a *Archive) cold(ctx context.Context, study string) (cold []catalog.Located, err error) {
	for l, err := range a.catalog.Served(ctx, study, "") {
		if err != nil {
			return nil, err
		}
		if !a.store.Journal().Touch(journal.Key(l.Instance.Version)) {
			cold = append(cold, l.Located)
		}
	}
	return cold, nil
}

// Hot returns what there is of hot copies.
func (a *Archive) Hot() HotStatus {
	j := a.store.Journal().Stats()
	w := &a.warming
	w.mu.Lock()
	defer w.mu.Unlock()
	return HotStatus{Instances: j.Released, Bytes: j.HotBytes, Allowed: a.store.HotAllowed(), Waiting: len(w.asked), Brought: w.brought, Why: w.why}
}

// read notes that an instance was read from its pack. What people and the ring itself read says nothing of what will be read again.
func (w *warming) read(p Principal, study string) {
	if p.Kind == PrincipalPerson || p.Kind == PrincipalSystem || p.Kind == PrincipalNode {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.reads[study]; known || len(w.reads) < warmStudiesMax {
		w.reads[study] = w.archive.cfg.Now()
	}
}

func (a *Archive) warmLoop(ctx context.Context) {
	w := &a.warming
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
				a.cfg.Log.Warn("study not brought here whole", "err", err)
			}
		}
	}
}

// next returns a study to bring, "" when there is none.
func (w *warming) next() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.asked) > 0 {
		return w.asked[0]
	}
	now := w.archive.cfg.Now()
	for study, at := range w.reads {
		if now.Sub(at) >= warmRest {
			return study
		}
	}
	return ""
}

func (w *warming) ended(study string, err error) {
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
func (w *warming) bring(ctx context.Context, study string) error {
	a := w.archive
	s, err := a.catalog.Study(ctx, study)
	if isNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if w.isRead(study) && s.Bytes > a.store.HotAllowed()/warmPart {
		return nil
	}
	cold, err := a.cold(ctx, study)
	if err != nil {
		return err
	}
	for _, l := range cold {
		if l.State != catalog.VersionSealed { // its turn comes when it is asked for again
			continue
		}
		if err := w.pace.Wait(ctx, l.Instance.Size); err != nil {
			return err
		}
		if err := w.instance(ctx, l); err != nil {
			return err
		}
	}
	return a.store.Evict()
}

func (w *warming) isRead(study string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.asked) == 0 || w.asked[0] != study
}

func (w *warming) instance(ctx context.Context, l catalog.Located) error {
	a := w.archive
	if err := a.store.Ready(); err != nil { // the room is for senders
		return storeError(err)
	}
	key := journal.Key(l.Instance.Version)
	if _, here := a.store.Journal().Stat(key); here { // sent again meanwhile
		return nil
	}
	from, err := a.openPacked(ctx, l)
	if err != nil {
		return err
	}
	if _, err := a.backlog.JournalAgain(ctx, l, from); err != nil {
		return err
	}
	now, err := a.catalog.Find(ctx, l.Instance.Version)
	if err != nil && !isNotFound(err) {
		return err
	}
	if err == nil && now.State == catalog.VersionSealed { // else it was sent again, and this may be one of its two copies
		a.store.Journal().Release(key)
	}
	if err := a.backlog.SettleDeletion(ctx, l.Instance.Version); err != nil && !errors.Is(err, context.Canceled) { // it may have been deleted meanwhile
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.brought++
	return nil
}
