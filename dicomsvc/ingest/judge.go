package ingest

import (
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// lookup is what the catalog has under the SOP Instance UID of an arrival. A store wants to know that three times, and mostly nothing is applied between.
type lookup struct {
	catalog *catalog.Catalog
	uid     string
	at      catalog.Moment
	list    []catalog.Located
	err     error
}

// now is Locate; the caller must not change the list.
func (l *lookup) now(ctx context.Context) ([]catalog.Located, error) {
	if !l.catalog.Still(l.at) || l.err != nil && !status.IsNotFound(l.err) {
		l.at = l.catalog.Now()
		l.list, l.err = backlog.Located(l.catalog.Locate(ctx, l.uid))
	}
	return l.list, l.err
}

// locateAgain returns what the catalog has under the SOP Instance UID of an arrival. One that was here before may have been deleted or rejected since: the ring
// is asked then.
func (s *Service) locateAgain(ctx context.Context, known *lookup, in *catalog.Instance) ([]catalog.Located, error) {
	list, err := known.now(ctx)
	if find(list, in.Version) == nil && !s.cfg.Backlog.Has(in.Version) || s.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout) != nil { // without a quorum what is known here has to do
		return list, err
	}
	return known.now(ctx)
}

// judge says what a version that was just journalled is beside what this node knows under the same SOP
// Instance UID: before is the applied catalog as it was before the commit, prior the versions that waited
// here when it began to wait. The catalog is asked once more, after that: so of two versions that arrive at
// once, one sees the other.
func (s *Service) judge(ctx context.Context, known *lookup, in catalog.Instance, before []catalog.Located, prior []catalog.VersionID) (Outcome, string) {
	const (
		identical = "identical instance already stored"
		further   = "other content stored under this UID; kept for QC"
		limbo     = "instance was erased before; kept aside for QC"
		rejected  = "instance was rejected before; stored but hidden"
	)
	now, err := known.now(ctx)
	if err != nil && !status.IsNotFound(err) {
		s.cfg.Log.Warn("stored instance not compared with the catalog", "version", in.Version, "err", err)
		now = before
	}
	if k := find(now, in.Version); k != nil && k.State == catalog.VersionLimbo {
		return OutcomeLimbo, limbo
	}
	if backlog.NoteReason(&in) == 0 && hidden(now, &in) {
		return OutcomeRejected, rejected
	}
	for _, k := range now {
		if k.Served && k.Instance.Version != in.Version {
			return OutcomeFurtherVersion, further
		}
	}
	if k := find(now, in.Version); find(before, in.Version) != nil || k != nil && !sameArrival(k.Instance, in) {
		return OutcomeIdentical, identical
	}
	if slices.ContainsFunc(before, func(l catalog.Located) bool { return l.EndsRejection(in.ReceivedAt) }) {
		return OutcomeFurtherVersion, further // only what was hidden is shown when it is sent again
	}
	uids := []string{in.SOPInstanceUID, in.SeriesInstanceUID, in.StudyInstanceUID}
	if erased, err := s.cfg.Catalog.Erased(ctx, uids...); err == nil && erased && find(now, in.Version) == nil {
		return OutcomeLimbo, limbo
	}
	moved, err := catalog.WasMovedAway(ctx, s.cfg.Catalog.Reader, in.StudyInstanceUID, in.SOPInstanceUID)
	switch {
	case moved && err == nil:
		return OutcomeRejected, rejected
	case len(prior) == 0 || find(now, in.Version) != nil:
		return OutcomeStored, ""
	case prior[0] == in.Version:
		return OutcomeIdentical, identical
	default:
		return OutcomeFurtherVersion, further
	}
}

// sameArrival reports whether what the catalog keeps of a version is of the arrival in, and not of an earlier one
// that was applied between the two looks at it.
func sameArrival(kept, in catalog.Instance) bool {
	return kept.ReceivedBy == in.ReceivedBy && kept.ReceivedAt.Equal(in.ReceivedAt)
}

func find(list []catalog.Located, v catalog.VersionID) *catalog.Located {
	for i := range list {
		if list[i].Instance.Version == v {
			return &list[i]
		}
	}
	return nil
}

// refusedByNote returns ErrRejected for an instance that was rejected so that it may not come back.
func refusedByNote(known []catalog.Located, in *catalog.Instance) error {
	for i := range known {
		l := &known[i]
		if l.Rejected != 0 && l.Instance.StudyInstanceUID == in.StudyInstanceUID && l.Resend() == catalog.ResendRefused {
			return fmt.Errorf("%w: %s", status.ErrRejected, l.Rejected)
		}
	}
	return nil
}

// hidden reports whether an arrival is of an instance that is rejected and stays so.
func hidden(known []catalog.Located, in *catalog.Instance) bool {
	return slices.ContainsFunc(known, func(l catalog.Located) bool {
		return l.Rejected != 0 && l.Instance.StudyInstanceUID == in.StudyInstanceUID && !l.EndsRejection(in.ReceivedAt)
	})
}
