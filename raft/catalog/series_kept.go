package catalog

// keptVersionsMax bounds the decoded versions that a keptVersions holds, at about 1 KB each.
const keptVersionsMax = 4096

// keptVersions holds the versions of series for a caller that reads them several times.
type keptVersions struct {
	of    map[[2]string][]seriesVersion // by study and series
	total int
}

// keepVersions makes the view decode each series only once, until forget is called.
func (v *view) keepVersions() (forget func()) {
	v.kept = &keptVersions{of: map[[2]string][]seriesVersion{}}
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
