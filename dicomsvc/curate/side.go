package curate

import (
	"context"
	"fmt"
	"maps"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// ofImage are the attributes of single images that a correction of their series can set.
var ofImage = []dicom.Tag{dicom.ImageLaterality, dicom.ViewPosition}

// seriesValues encodes what a CorrectSeries sets. It refuses to give one side or view to images that
// differ in it, and to correct Laterality while Image Laterality says otherwise.
func seriesValues(ctx context.Context, s *Service, d *Decision) ([]byte, error) {
	rest, set := maps.Clone(d.Values), &dicom.Dataset{}
	var edits []dicom.Edit
	for _, tag := range ofImage {
		value, isSet := rest[tag.Keyword()]
		if want := transform.WrongValue(dicom.CS, value); want != "" {
			return nil, fmt.Errorf("%w: %s: enter %s", status.ErrMalformed, tag.Keyword(), want)
		}
		if delete(rest, tag.Keyword()); isSet {
			edits = append(edits, dicom.Edit{Action: dicom.EditSet, Attribute: tag.Keyword(), Value: value, Instance: d.Instance})
		}
	}
	if d.Instance != "" && len(rest) > 0 {
		return nil, fmt.Errorf("%w: only ImageLaterality and ViewPosition can be corrected for one image", status.ErrMalformed)
	}
	if err := checkSides(ctx, s, d); err != nil {
		return nil, err
	}
	if len(edits) == 0 {
		return valuesOf(catalog.LevelSeries, rest)
	}
	if !s.catalog.Reached(catalog.EditionEdits) {
		return nil, fmt.Errorf("%w: correct a side or a view: %w", status.ErrConflict, catalog.ErrEdition)
	}
	if err := setValues(set, catalog.LevelSeries, rest); err != nil {
		return nil, err
	}
	set.Set(dicom.EditsElement(edits))
	return set.Encode(nil, dicom.ExplicitVRLittleEndian)
}

// checkSides compares a correction with the headers of its images. For Laterality alone it stops at
// the first image without a side or a view, so it reads little of a long series.
func checkSides(ctx context.Context, s *Service, d *Decision) error {
	side, setsSide := d.Values["Laterality"]
	_, setsImageSide := d.Values["ImageLaterality"]
	_, setsView := d.Values["ViewPosition"]
	if d.Instance != "" {
		image, err := s.catalog.ServedAs(ctx, d.Instance)
		if status.IsNotFound(err) || err == nil && (image.StudyInstanceUID != d.Study || image.Instance.SeriesInstanceUID != d.Series) {
			err = fmt.Errorf("%w: the series shows no such image; it may have been moved or rejected", status.ErrNotFound)
		}
		return err
	} else if !setsSide && !setsImageSide && !setsView || d.Series == "" {
		return nil
	}
	var first *dicom.Dataset
	for image, err := range s.catalog.Served(ctx, d.Study, d.Series) {
		var header *dicom.Dataset
		if err == nil {
			header, err = s.cfg.Source.Header(ctx, s.cfg.Source.Shown(image, false), dicom.LeanLimits)
		}
		if err != nil {
			return err
		}
		own := header.String(dicom.ImageLaterality)
		if first == nil {
			first = header
		}
		switch {
		case own == "" && header.String(dicom.ViewPosition) == "" && !setsImageSide && !setsView:
			return nil
		case setsSide && !setsImageSide && side != "" && own != "" && own != side:
			return fmt.Errorf("%w: viewers show the images' ImageLaterality, which names another side; correct that too", status.ErrMalformed)
		case setsImageSide && transform.Differs(first, header, dicom.ImageLaterality), setsView && transform.Differs(first, header, dicom.ViewPosition):
			return fmt.Errorf("%w: the images of the series differ in their side or view; name one with --instance", status.ErrMalformed)
		}
	}
	return nil
}
