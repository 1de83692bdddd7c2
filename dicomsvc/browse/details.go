package browse

import (
	"context"
	"strings"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/label"
	"osteon/raft/catalog"
)

// addDetails sets the fields that the catalog keeps outside the study's own record.
func (s source) addDetails(ctx context.Context, study *Study) error {
	labels, err := label.Of(ctx, s.catalog.Reader, study.UID)
	if err != nil {
		return err
	}
	r, done, err := s.backlog.ReaderOf(ctx, backlog.AboutStudy(study.UID))
	if err != nil {
		return err
	}
	defer done()
	series, err := seriesOf(ctx, r, study.UID)
	if err != nil {
		return err
	}
	devices, err := catalog.StudyDevices(ctx, r, study.UID)
	if err != nil {
		return err
	}
	study.Labels, study.Devices = strings.Join(labels, ","), strings.Join(devices, "; ")
	for _, m := range series {
		if n, _ := m.Attributes.Int(dicom.NumberOfSeriesRelatedInstances); isNote(m) {
			study.Notes += n
		}
	}
	study.HasReport, study.IsDraft, err = hasReport(ctx, r, study.UID, series)
	return err
}

func seriesOf(ctx context.Context, r *catalog.Reader, uid string) (series []*catalog.Match, err error) {
	key := catalog.Key{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{uid}}
	q := &catalog.Query{Level: catalog.LevelSeries, Keys: []catalog.Key{key}}
	for m, err := range r.Search(ctx, catalog.Principal{}, q) {
		if err != nil {
			return nil, err
		}
		series = append(series, m)
	}
	return series, nil
}

// isNote reports whether a series was written about images, by a person's workstation or a RIS.
func isNote(series *catalog.Match) bool {
	return catalog.IsNote(series.Attributes.String(dicom.Modality))
}
