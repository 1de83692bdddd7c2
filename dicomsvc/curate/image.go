package curate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An imageMover moves one image into another study.
type imageMover struct{ service *Service }

// complete turns the move of one image into the move of a series. An image that is alone in
// its series takes the series along. Any other image moves as a copy; see catalog.Correction.Image.
func (m imageMover) complete(ctx context.Context, d *Decision) error {
	if d.Kind != catalog.MoveSeries {
		return fmt.Errorf("%w: only a series move can name an instance", status.ErrMalformed)
	}
	image, err := m.service.catalog.ServedAs(ctx, d.Instance)
	if err != nil && !status.IsNotFound(err) {
		return err
	}
	series := image.Instance.SeriesInstanceUID
	if err != nil || image.StudyInstanceUID != d.Study || cmp.Or(d.Series, series) != series {
		return fmt.Errorf("%w: the study shows no such image; it may have been moved or rejected", status.ErrNotFound)
	}
	d.Series = series
	// Rejected images count too. They would follow the series to another patient.
	for other, err := range m.service.catalog.Versions(ctx, image.Instance.StudyInstanceUID, series) {
		if err != nil {
			return err
		}
		if other.Instance.Version != image.Instance.Version {
			return m.planCopy(ctx, d, image)
		}
	}
	return nil
}

// planCopy checks the move of a copy, which the catalog cannot rehearse before the copy exists.
func (m imageMover) planCopy(ctx context.Context, d *Decision, image catalog.Shown) error {
	d.Image, d.Version = true, image.Instance.Version
	if err := m.service.catalog.Permits(catalog.Correct{Correction: d.Correction}); err != nil {
		return fmt.Errorf("%w: %w", status.ErrConflict, err)
	}
	switch {
	case m.service.cfg.Retrieval == nil:
		return fmt.Errorf("%w: moving one image", status.ErrUnsupported)
	case d.ToUID == d.Study:
		return fmt.Errorf("%w: name a different study as the target", status.ErrConflict)
	case image.SOPInstanceUID != image.Instance.SOPInstanceUID:
		return fmt.Errorf("%w: quality control gave this image its UID; move its series instead", status.ErrConflict)
	}
	if image.Whose.Stray { // the move answers the question about its patient
		for item, err := range m.service.catalog.QC(ctx) {
			if err != nil {
				return err
			}
			if item.Kind == catalog.QCPatient && item.Version == d.Version {
				d.QC = item.Kind
			}
		}
	}
	return m.service.checkPages(ctx, Removal{Study: d.Study, Instances: []string{d.Instance}})
}

// moveCopy stores a hidden copy of an image, and moves the copy. That one command shows the copy
// and hides the original, so the image is shown exactly once after a crash at any point.
func (m imageMover) moveCopy(ctx context.Context, who catalog.Principal, c catalog.Correction) error {
	if err := m.ensureCopy(ctx, who, &c); err != nil {
		return fmt.Errorf("copy the image: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveCopyTimeout)
	defer cancel()
	if err := m.service.cfg.Backlog.AwaitStudy(ctx, c.Study); err != nil {
		return err
	}
	return m.service.decide(ctx, who, catalog.Correct{Correction: c})
}

// ensureCopy gives the study a hidden copy of the image, and sets c.Series to the copy's series. It
// reuses the copy that a crash or an undo has left. A second copy could stay with the wrong patient.
func (m imageMover) ensureCopy(ctx context.Context, who catalog.Principal, c *catalog.Correction) error {
	image, err := m.service.catalog.Shown(ctx, c.Version)
	if err != nil {
		return decisionError(err)
	}
	// A copy holds the corrections of its series, so a further correction needs a new copy.
	corrected := cmp.Or(image.Amendment, &catalog.Amendment{}).SeriesAttributes
	c.Series = fmt.Sprintf("%s %x", c.Study, corrected)
	var uid string
	for deleted := true; deleted; { // the UIDs of a deleted copy cannot be used again
		c.Series = catalog.ImageCopySeries(c.Version, c.Series)
		uid = catalog.ImageCopyUID(c.Study, c.Series)
		if deleted, err = m.service.catalog.Erased(ctx, c.Series, uid); err != nil {
			return err
		}
	}
	if _, err = m.service.catalog.Locate(ctx, uid); !status.IsNotFound(err) {
		return err
	}
	copied, err := m.copyOf(image, c.Series, uid)
	if err != nil {
		return err
	}
	hide := catalog.Reject{
		Removal: Removal{Study: c.Study, Series: c.Series, Instances: []string{uid}},
		Reason:  catalog.RejectedForWorklist,
	}
	if err := m.service.decide(ctx, who, hide); err != nil {
		return err
	}
	return m.store(ctx, who, copied)
}

// copyOf returns the image of a move as it is served, but with new UIDs. Its Original Attributes
// Sequence keeps the former ones.
func (m imageMover) copyOf(image catalog.Shown, seriesUID, uid string) (*retrieve.Instance, error) {
	change := *cmp.Or(image.Amendment, &catalog.Amendment{})
	series, err := dicom.Decode(change.SeriesAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, err
	}
	series.SetStrings(dicom.SeriesInstanceUID, seriesUID)
	if each := series.Get(dicom.EditsTag); each != nil { // some name the image by its former UID
		each.Value = bytes.ReplaceAll(each.Value, []byte(`"`+image.SOPInstanceUID+`"}`), []byte(`"`+uid+`"}`))
		each.Value = append(each.Value, "\n"[:len(each.Value)%2]...)
	}
	change.At = m.service.cfg.Now()
	change.SeriesAttributes, err = series.Encode(nil, dicom.ExplicitVRLittleEndian)
	image.Amendment, image.SOPInstanceUID = &change, uid
	return m.service.cfg.Source.Shown(image, false), err
}

// store streams an instance back into the archive.
func (m imageMover) store(ctx context.Context, who catalog.Principal, in *retrieve.Instance) error {
	o, err := m.service.cfg.Retrieval.Open(ctx, who, in)
	if err != nil {
		return err
	}
	defer o.Close()
	o.RequireHash()
	body, w := io.Pipe()
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() { // it ends at the latest when body is closed
		_, err := o.WriteTo(w)
		w.CloseWithError(err)
	})
	req := ingest.PutRequest{
		Principal: who, TransferSyntaxUID: in.TransferSyntaxUID, Body: body, Issuer: in.Whose().Patient.Issuer,
	}
	if original := in.Located().Instance; original.IsAnnotation() {
		req.CallingAE = catalog.AnnotationMark
	}
	_, err = m.service.cfg.Ingest.Put(ctx, req)
	return errors.Join(err, body.Close())
}
