package backlog

import (
	"context"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Retire makes Put refuse as Drain does, until Reinstate: this node is to hold nothing any more.
func (q *Queue) Retire() { q.retired.Store(true) }

// Reinstate undoes Retire.
func (q *Queue) Reinstate() { q.retired.Store(false) }

// Owed returns how much of this node's journal the ring still needs: instances that no pack has taken over or that the catalog has not
// heard of, and messages. What is sealed and kept because its pack survives too little counts too; what is in limbo does not while
// another node has it.
func (q *Queue) Owed(ctx context.Context) (int, error) {
	var versions []catalog.VersionID
	q.store.Journal().Keys(func(i journal.Info) bool {
		if !i.Released {
			versions = append(versions, catalog.VersionID(i.Key))
		}
		return true
	})
	owed := max(len(versions), q.pending.size())
	for l, err := range q.catalog.FindEach(ctx, versions) {
		if err != nil {
			return 0, err
		}
		elsewhere := slices.ContainsFunc(l.Holders, func(id place.NodeID) bool { return id != q.cfg.Self && q.isLive(id) })
		if l.State == catalog.VersionLimbo && elsewhere {
			owed--
		}
	}
	return owed, nil
}

// Drain makes Put refuse with ErrDraining; reads go on.
func (q *Queue) Drain() { q.draining.Store(true) }

// Ready returns nil while the archive takes instances, else what Put would refuse them with: ErrDraining,
// ErrFull while the disk is below its reserve, ErrResources while its journal does not answer. Reads go on
// in all of these.
func (q *Queue) Ready() error {
	if q.draining.Load() || q.retired.Load() {
		return status.ErrDraining
	}
	if err := q.store.Ready(); err != nil {
		return status.FromStore(err)
	}
	return nil
}

func (q *Queue) isLive(id place.NodeID) bool {
	return slices.ContainsFunc(q.cfg.Topology(), func(n place.Node) bool { return n.ID == id && n.Live })
}
