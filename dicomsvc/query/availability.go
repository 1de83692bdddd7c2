package query

import (
	"context"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// markUnavailable sets the Instance Availability of a match that this node cannot read in full.
// outage is nil while all nodes are up.
func markUnavailable(ctx context.Context, outage *retrieve.Outage, r *catalog.Reader, m *catalog.Match) (err error) {
	if outage == nil || m.StudyInstanceUID == "" || !m.Attributes.Has(dicom.InstanceAvailability) {
		return nil
	}
	value, err := outage.Availability(ctx, r, m.StudyInstanceUID, m.SeriesInstanceUID, m.SOPInstanceUID)
	if value != "" {
		m.Attributes.SetStrings(dicom.InstanceAvailability, value)
	}
	return unlessGone(err)
}

// Unavailable reports whether some instances of a study need nodes that are down or cut off.
func (c *Cautions) Unavailable(ctx context.Context, study string) (bool, error) {
	if c.outage == nil {
		return false, nil
	}
	r, done, err := c.finder.backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return false, err
	}
	defer done()
	affected, err := c.outage.Affects(ctx, r, study, "")
	return affected, unlessGone(err)
}

// unlessGone drops the error for a match that was deleted meanwhile, or is not migrated yet.
func unlessGone(err error) error {
	if status.IsNotFound(err) {
		return nil
	}
	return err
}
