package catalog

import (
	"context"
	"time"
)

// SeriesClasses is what a series holds.
type SeriesClasses struct {
	UID, Modality string
	// Classes are the SOP classes of its served instances.
	Classes []string
}

// ClassesOfSeries lists the series that a study shows. It reads no instance.
func ClassesOfSeries(ctx context.Context, r *Reader, study string) (list []SeriesClasses, err error) {
	err = r.read(ctx, func(v *view) error {
		return v.eachShown(study, "", func(series *seriesRow) (bool, error) {
			if series.instances > 0 {
				list = append(list, SeriesClasses{series.uid, series.modality, series.classes.names()})
			}
			return true, nil
		})
	})
	return list, err
}

// FirstSenders returns the CallingAE of the earliest version of each modality in a study, rejected or not.
func FirstSenders(ctx context.Context, r *Reader, study string) (senders map[string]string, err error) {
	senders, first := map[string]string{}, map[string]time.Time{}
	err = r.read(ctx, func(v *view) error {
		return v.eachShown(study, "", func(series *seriesRow) (bool, error) {
			return true, v.eachVersion(series, func(l Located, _ int32) bool {
				if at, ok := first[series.modality]; !ok || l.Instance.ReceivedAt.Before(at) {
					senders[series.modality], first[series.modality] = l.Instance.CallingAE, l.Instance.ReceivedAt
				}
				return true
			})
		})
	})
	return senders, err
}
