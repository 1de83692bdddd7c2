package backlog

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// markBytes is how much of a version's ID stands for it in a Sight, which must pass a thin line.
const markBytes = 4

// AllStudies stands for the UID in a Sight that is not about one study. It is no valid UID.
const AllStudies = "*"

// sightStudiesMax bounds the studies in such a Sight, to about 20 KB.
const sightStudiesMax = 256

// A Sight is what a node knows of a study. It travels between nodes.
type Sight struct {
	// Marks has the beginning of each version's ID in the node's catalog, at the log index Applied.
	Marks   []byte `json:"marks"`
	Applied uint64 `json:"applied"`
	// Waiting has the marks of the versions that are on their way into that catalog. They can arrive
	// in any order, because their second holders offer them too.
	Waiting []byte `json:"waiting,omitempty"`
	// Studies has the Patient ID of each study with waiting instances, by its UID. Only a Sight of
	// AllStudies has it. IsCut is set if more studies may be waiting.
	Studies map[string]string `json:"studies,omitempty"`
	IsCut   bool              `json:"cut,omitempty"`
	// Led is set by the node if it has a leader.
	Led bool `json:"led"`
	// Sites has the site of each node that takes stores, because the asker may have missed a join.
	Sites map[place.NodeID]place.SiteID `json:"sites,omitempty"`
}

// Sight returns at once what this node knows of a study and asker may not. The asker has
// applied the log up to after, so the Sight has no Marks unless this node is further.
func (q *Queue) Sight(ctx context.Context, study string, asker place.NodeID, after uint64) (sight Sight, _ error) {
	if study == AllStudies {
		sight.Studies, sight.IsCut = q.pending.comingStudies(asker)
		sight.Applied = q.catalog.Applied()
		return sight, nil
	}
	sources, err := catalog.SourcesOf(ctx, q.catalog.Reader, study)
	if err != nil {
		return sight, err
	}
	for _, source := range sources {
		// The queue comes first, because an instance leaves it only after the catalog has it.
		err := q.pending.eachComing(source, func(item *catalog.AddItem) {
			if !isAt(asker, item) {
				sight.Waiting = append(sight.Waiting, item.Version[:markBytes]...)
			}
		})
		if err != nil {
			return sight, err
		}
	}
	if sight.Applied = q.catalog.Applied(); sight.Applied <= after {
		return sight, nil
	}
	for _, source := range sources {
		for l, err := range q.catalog.Versions(ctx, source, "") {
			if err != nil {
				return sight, err
			}
			sight.Marks = append(sight.Marks, l.Instance.Version[:markBytes]...)
		}
	}
	sight.Applied = q.catalog.Applied()
	return sight, nil
}

// isComing reports whether an item is on its way into the catalog.
func (e *pendingItem) isComing() bool { return e.item != nil && (!e.putOff || e.awaitsSite()) }

// comingStudies returns Sight.Studies and Sight.IsCut, without the items that a node has too.
func (s *pendingSet) comingStudies(but place.NodeID) (studies map[string]string, isCut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	studies = map[string]string{}
	for uid, study := range s.byStudy {
		if len(studies) == sightStudiesMax {
			return studies, true
		}
		for entry := range study.all {
			if entry.isComing() && !isAt(but, entry.item) {
				studies[uid] = entry.item.PatientKey.ID
				break
			}
		}
	}
	return studies, s.overflow.queue != nil
}

// eachComing calls f with the waiting items of a study, in memory and on disk. It leaves out those
// that were put off and may never reach the catalog.
func (s *pendingSet) eachComing(study string, f func(*catalog.AddItem)) (err error) {
	s.mu.Lock()
	for entry := range s.ofStudyLocked(study).all {
		if entry.isComing() {
			f(entry.item)
		}
	}
	if s.overflow.queue == nil {
		s.mu.Unlock()
		return nil
	}
	onDisk := pendingSnapshot{overflow: s.overflow.queue.Snapshot()}
	s.mu.Unlock()
	defer onDisk.close()
	scanErr := onDisk.overflow.EachOf(study, func(uid string) bool {
		var items []catalog.AddItem
		items, err = onDisk.itemsUnder(map[string]bool{uid: true})
		for i := range items {
			if items[i].StudyInstanceUID == study {
				f(&items[i])
			}
		}
		return err == nil
	})
	return cmp.Or(err, scanErr)
}

// Lacks reports whether another node's Sight has instances that this node cannot list yet.
func (q *Queue) Lacks(ctx context.Context, study string, other Sight) bool {
	marks := other.Waiting
	if other.Applied > q.catalog.Applied() {
		marks = slices.Concat(marks, other.Marks)
	}
	if len(marks) == 0 {
		return false
	}
	lacking := map[string]bool{}
	for mark := range slices.Chunk(marks, markBytes) {
		lacking[string(mark)] = true
	}
	err := q.eachListed(ctx, study, func(l catalog.Located) { delete(lacking, string(l.Instance.Version[:markBytes])) })
	return err != nil || len(lacking) > 0
}

// eachListed calls f with the catalogued and the waiting versions of a study, and of the studies
// from which series were moved to it.
func (q *Queue) eachListed(ctx context.Context, study string, f func(catalog.Located)) error {
	r, done, err := q.ReaderOf(ctx, AboutStudy(study))
	if err != nil {
		return err
	}
	defer done()
	sources, err := catalog.SourcesOf(ctx, r, study)
	if err != nil {
		return err
	}
	for _, source := range sources {
		for l, err := range r.Versions(ctx, source, "") {
			if err != nil {
				return err
			}
			f(l)
		}
	}
	return nil
}

// MayKnow reports whether an instance with one of the UIDs waits here or is in this node's catalog.
// It also returns true if the queue or the catalog cannot be read.
func (q *Queue) MayKnow(ctx context.Context, uids []string) bool {
	// The queue comes first, because an instance leaves it only after the catalog has it.
	return q.pending.concerns(Subject{Instances: uids}) || slices.ContainsFunc(uids, func(uid string) bool {
		_, err := q.catalog.Quality().Locate(ctx, uid)
		return !status.IsNotFound(err)
	})
}
