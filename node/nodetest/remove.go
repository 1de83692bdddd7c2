package nodetest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// removed is a study that the workload stored in order to reject, restore or delete it.
type removed struct {
	study   string
	objects []*object
	shown   bool   // in the end
	what    string // was decided last
}

// remove stores a study and has the ring decide about it: reject it, and then restore or delete it. What is certain in
// the end is held against every node by checkRemoved; a call that failed leaves it open.
func (w *Workload) remove(at *Node) {
	n, generation := at.Current()
	if n == nil {
		return
	}
	began := w.history.now()
	ctx, cancel := context.WithTimeout(context.Background(), callMax)
	defer cancel()
	r, err := w.newRemoved()
	if err != nil {
		panic(err) // the data sets are ours
	}
	steps := w.removal(ctx, at, r)
	for _, step := range steps {
		if err = step(n.Archive()); err != nil {
			break
		}
	}
	if _, now := at.Current(); now != generation {
		err = errors.Join(err, errors.New("the node went away"))
	}
	w.history.add(began, at.Name, fmt.Sprintf("%s %s", r.what, r.study), fmt.Sprint(err))
	if err != nil {
		return
	}
	w.ring.Sometimes("study " + r.what)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.removed = append(w.removed, r)
}

func (w *Workload) newRemoved() (*removed, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	number := removedStudies + w.next
	r := &removed{study: fmt.Sprint("2.25.", 1000+number)}
	for range 2 {
		w.next++
		o, err := newObject(w.rng, number, w.next, 1)
		if err != nil {
			return nil, err
		}
		w.attempted[o.version] = o // and not in order: it may go
		r.objects = append(r.objects, o)
	}
	return r, nil
}

// removedStudies begins the numbers of studies that are there to be removed.
const removedStudies = 10000

// removal draws what is done with r.
func (w *Workload) removal(ctx context.Context, at *Node, r *removed) []func(*dicomsvc.Archive) error {
	store := func(*dicomsvc.Archive) error {
		for _, o := range r.objects {
			if !w.put(at, o) {
				return errors.New("not stored")
			}
		}
		return nil
	}
	seal := func(a *dicomsvc.Archive) error { return a.Sealer().SealNow(ctx, r.study) }
	whole := curate.Removal{Study: r.study}
	reject := func(a *dicomsvc.Archive) error { return a.Reject(ctx, personPrincipal, whole, "113039") }
	steps := []func(*dicomsvc.Archive) error{store}
	if w.draw(2) == 0 {
		steps = append(steps, seal)
	}
	steps = append(steps, reject)
	switch w.draw(4) {
	case 0:
		r.what = "rejected"
	case 1:
		r.what, r.shown = "restored", true
		steps = append(steps, func(a *dicomsvc.Archive) error { return a.Restore(ctx, personPrincipal, whole) })
	case 2:
		r.what = "deleted"
		steps = append(steps, func(a *dicomsvc.Archive) error { return a.Delete(ctx, personPrincipal, whole, "simulation", false) })
	default:
		r.what = "deleted in part" // half of a pack stays
		one := curate.Removal{Study: r.study, Instances: []string{r.objects[0].uid}}
		steps = append(steps, func(a *dicomsvc.Archive) error { return a.Delete(ctx, personPrincipal, one, "simulation", false) })
	}
	return steps
}

// checkRemoved wants at every node what was decided about the studies of remove, and nothing back that was deleted.
func (w *Workload) checkRemoved(ctx context.Context, at *Node) {
	w.mu.Lock()
	all := slices.Clone(w.removed)
	w.mu.Unlock()
	for _, r := range all {
		shown := 0
		for _, err := range verdict.Aside(at.Node().Archive().Instances(ctx, storePrincipal, query.Selection{StudyInstanceUIDs: []string{r.study}})) {
			if err != nil {
				w.fault("instances of %s at %s: %v", r.study, at.Name, err)
				break
			}
			shown++
		}
		if want := len(r.objects); shown > 0 && !r.shown || r.shown && shown != want {
			w.fault("study %s was %s, %s shows %d of its %d instances", r.study, r.what, at.Name, shown, want)
		}
		for i, o := range r.objects {
			l, err := at.Node().Catalog().Find(ctx, o.version)
			gone := r.what == "deleted" || r.what == "deleted in part" && i == 0
			if gone != errors.Is(err, catalog.ErrNotFound) {
				w.fault("study %s was %s, %s has version %s in state %d, %v", r.study, r.what, at.Name, o.version, l.State, err)
			}
		}
	}
}
