package missing

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/job"
	"osteon/raft/catalog"
)

// notedMax bounds the UIDs that wait for the ring. They then take about 20 MB.
const notedMax = 200_000

// Notes holds what senders have announced to this node until the ring has it, so that no sender
// waits for a quorum. A nil *Notes takes nothing. It is safe for concurrent use.
type Notes struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	// Steps returns the completed steps of a study that the ring may not have counted yet. Each has
	// its N-CREATE first.
	Steps func(ctx context.Context, study string) ([][]catalog.AddPerformed, error)

	mu      sync.Mutex
	waiting []note
	uids    int // in waiting
}

// A note without a study lists instances of any studies, in the order of their sending.
type note struct {
	study  string
	uids   []string
	device string // empty for a transfer that broke off, which no excuse covers
}

// BrokeOff notes an instance whose transfer broke off.
func (n *Notes) BrokeOff(study, uid string) {
	if dicom.UsableUID(study) && dicom.UsableUID(uid) {
		n.add(note{study: study, uids: []string{uid}})
	}
}

// Listed notes instances that a device says it has sent.
func (n *Notes) Listed(device string, uids []string) { n.add(note{uids: uids, device: device}) }

func (n *Notes) add(one note) {
	if n == nil || !n.Catalog.Reached(catalog.EditionArrivals) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	isSame := func(other note) bool { return other.study == one.study && slices.Equal(other.uids, one.uids) }
	if n.uids+len(one.uids) <= notedMax && !slices.ContainsFunc(n.waiting, isSame) {
		n.waiting, n.uids = append(n.waiting, one), n.uids+len(one.uids)
	}
}

// addTo adds to a study's record what was announced to this node, so that an island counts it too.
func (n *Notes) addTo(ctx context.Context, r *catalog.Reader, l *lack) error {
	if n == nil || !n.Catalog.Reached(catalog.EditionArrivals) {
		return nil
	}
	var uids []string
	n.mu.Lock()
	for _, one := range n.waiting {
		if one.study == l.study {
			uids = append(uids, one.uids...)
		}
	}
	n.mu.Unlock()
	steps, err := n.Steps(ctx, l.study)
	for _, s := range steps {
		a := step(s).announced()
		if excused, err := isExcused(ctx, r, a.device); err != nil {
			return err
		} else if !excused && step(s).state() == catalog.PerformedCompleted {
			uids = append(uids, a.listed...)
		}
	}
	if len(uids) > 0 && err == nil {
		l.UIDs = append(l.UIDs, uids...)
		_, err = l.refresh(ctx, r, "")
	}
	return err
}

// Run passes the notes to the ring until ctx ends.
func (n *Notes) Run(ctx context.Context) {
	n.Ring.Run(ctx, job.Job{Name: "note missing images", Every: time.Second, Step: func(ctx context.Context) error {
		n.mu.Lock()
		waiting := n.waiting
		n.mu.Unlock()
		for _, one := range waiting {
			if err := n.record(ctx, one); err != nil {
				return err
			}
			n.mu.Lock()
			n.waiting, n.uids = n.waiting[1:], n.uids-len(one.uids)
			n.mu.Unlock()
		}
		return nil
	}})
}

func (n *Notes) record(ctx context.Context, one note) error {
	excused, err := isExcused(ctx, n.Catalog.Reader, one.device)
	if excused || err != nil {
		return err
	}
	notes := []note{one}
	if one.study == "" {
		notes, err = byStudy(ctx, n.Catalog.Reader, one.uids)
	}
	for _, one := range notes {
		// The second round drops the instances that arrived during the first.
		for i := 0; i < 2 && err == nil; i++ {
			err = Recount(ctx, n.Ring.Records(), n.Ring.AsNode(), one.study, one.uids...)
		}
	}
	return err
}

// byStudy gives each run of missing instances to the study of its neighbours in the list. A run
// between two studies may belong to either or to a third, so it is left out.
func byStudy(ctx context.Context, r *catalog.Reader, uids []string) (notes []note, _ error) {
	var run note
	end := func(next string) {
		if run.study = cmp.Or(run.study, next); len(run.uids) > 0 && run.study != "" && run.study == cmp.Or(next, run.study) {
			if last := len(notes) - 1; last >= 0 && notes[last].study == run.study {
				notes[last].uids = append(notes[last].uids, run.uids...)
			} else {
				notes = append(notes, run)
			}
		}
		run = note{study: next}
	}
	for _, uid := range uids {
		switch study, hasArrived, err := whereIs(ctx, r, uid); {
		case err != nil:
			return nil, err
		case !hasArrived && dicom.UsableUID(uid):
			run.uids = append(run.uids, uid)
		case study != "":
			end(study)
		}
	}
	end("")
	return notes, nil
}
