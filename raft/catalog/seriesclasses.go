package catalog

import "context"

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
