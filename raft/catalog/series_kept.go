package catalog

// keptVersionsMax bounds the decoded versions that a keptVersions holds, at about 1 KB each.
const keptVersionsMax = 4096

// keptVersions holds the versions of series for a caller that reads them several times.
type keptVersions struct {
	of    map[[2]string][]seriesVersion // by study and series
	total int
	// series has the rows of a study's series.
	series map[string][]seriesRow
}

// keepVersions makes the view decode each series only once, until forget is called.
func (v *view) keepVersions() (forget func()) {
	v.kept = &keptVersions{of: map[[2]string][]seriesVersion{}, series: map[string][]seriesRow{}}
	return func() { v.kept = nil }
}

// each is view.eachVersion. It keeps a series that f has read to its end.
func (k *keptVersions) each(v *view, row *seriesRow, f func(l Located, number int32) bool) error {
	key := [2]string{row.study, row.uid}
	versions, known := k.of[key]
	if known {
		for i := range versions {
			if !f(versions[i].Located, versions[i].number) {
				break
			}
		}
		return nil
	}
	whole := true
	err := v.readVersions(row, nil, func(l Located, number int32) bool {
		more := f(l, number)
		if whole = whole && more && k.total+len(versions) < keptVersionsMax; whole {
			versions = append(versions, seriesVersion{Located: l, number: number})
		}
		return more
	})
	if whole && err == nil {
		k.of[key], k.total = versions, k.total+len(versions)
	}
	return err
}

// eachSeries is view.eachSeries for a whole study. It keeps the rows once f has seen all.
func (k *keptVersions) eachSeries(v *view, study string, f func(*seriesRow) (more bool, err error)) error {
	rows, known := k.series[study]
	if known {
		for _, row := range rows {
			if more, err := f(&row); !more || err != nil {
				return err
			}
		}
		return nil
	}
	whole := true
	err := v.readSeries(study, func(row *seriesRow) (more bool, err error) {
		if whole = whole && len(rows) < keptVersionsMax; whole {
			rows = append(rows, *row)
		}
		more, err = f(row)
		whole = whole && more
		return more, err
	})
	if whole && err == nil {
		k.series[study] = rows
	}
	return err
}
