package catalog

import (
	"context"
	"iter"
	"sync"
)

// This file lets a node keep the open questions of quality control in memory.

// touchedMax bounds what a Watcher remembers between two calls of Take.
const touchedMax = 100_000

// Touched lists what commits may have changed.
type Touched struct {
	// All is set if the lists are incomplete, so that everything must be read again.
	All     bool
	Studies map[string]struct{}
	// Asked holds the questions about versions, with only their Kind and Version.
	Asked map[QCItem]struct{}
	// Doubts holds the keys of WorkDoubt records.
	Doubts map[string]struct{}
	// Regrouped holds the patients of merges. Their doubted studies do not change, but may go to another question.
	Regrouped []PatientKey
}

// A Watcher collects what this node's commits touch. It is safe for concurrent use.
type Watcher struct {
	next    *Watcher // of the same catalog
	mu      sync.Mutex
	touched Touched
}

// Watch returns a Watcher that lasts as long as the catalog. Its first Take has All set.
func Watch(c *Catalog) *Watcher {
	w := &Watcher{touched: Touched{All: true}}
	for w.next = c.watcher.Load(); !c.watcher.CompareAndSwap(w.next, w); {
		w.next = c.watcher.Load()
	}
	return w
}

// Take returns what was touched since the last call. A read that follows sees those commits.
func (w *Watcher) Take() (t Touched) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t, w.touched = w.touched, Touched{Studies: map[string]struct{}{}, Asked: map[QCItem]struct{}{}, Doubts: map[string]struct{}{}}
	return t
}

// note runs after a commit. s is nil if the rows have changed without one.
func (w *Watcher) note(s *state) {
	if w == nil {
		return
	}
	w.next.note(s)
	w.mu.Lock()
	defer w.mu.Unlock()
	t := &w.touched
	if t.All || s == nil || len(t.Studies)+len(t.Asked)+len(t.Doubts)+len(t.Regrouped) > touchedMax {
		*t = Touched{All: true}
		return
	}
	t.Regrouped = append(t.Regrouped, s.regrouped...)
	for uid := range s.studies {
		t.Studies[uid] = struct{}{}
	}
	for key := range s.writes {
		switch {
		case table(key[1]) == tableQC:
			item := QCItem{Kind: QCKind(key[2])}
			copy(item.Version[:], key[3:])
			t.Asked[item] = struct{}{}
		case table(key[1]) == tableWork && WorkKind(key[2]) == WorkDoubt:
			id, _, _ := cutKeyString([]byte(key[3:]))
			t.Doubts[id] = struct{}{}
		}
	}
}

// EachAsked yields the questions about versions, also those that a move has settled. Its undoing opens
// them again.
func EachAsked(ctx context.Context, r *Reader) iter.Seq2[QCItem, error] {
	return eachRow(ctx, r, tableQC, decodeQCRow)
}

// Asked returns the question of EachAsked with a kind and a version. Its Kind is zero if there is none.
func Asked(ctx context.Context, r *Reader, kind QCKind, version VersionID) (item QCItem, isOpen bool, err error) {
	err = r.read(ctx, func(v *view) error {
		key := keyQC(kind, version)
		row, err := v.get(key)
		if row == nil || err != nil {
			return err
		}
		if item, err = decodeQCRow(key, row); err != nil {
			return err
		}
		isAnswered, err := v.answered(item)
		isOpen = !isAnswered
		return err
	})
	return item, isOpen, err
}

// AskedAbout returns the open question of Reader.QC about a whole study. Its Kind is zero if there is none.
func AskedAbout(ctx context.Context, r *Reader, uid string) (item QCItem, err error) {
	err = r.read(ctx, func(v *view) error {
		if kind, err := v.rulings().openDoubt(uid); kind == 0 || err != nil {
			return err
		}
		study, err1 := v.studyRow(uid)
		moves, err2 := v.rulings().moves(uid)
		d, err3 := v.rulings().doubt(uid, moves)
		if study != nil && study.instances > 0 {
			item = QCItem{Kind: d.Kind, Version: r.catalog.UIDHash(uid), StudyInstanceUID: uid, At: d.At}
		}
		return firstError(err1, err2, err3)
	})
	return item, err
}
