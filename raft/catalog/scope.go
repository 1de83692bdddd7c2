package catalog

import (
	"context"

	"osteon/dicomsvc/dicom"
)

// Scopes reports whether a view can tell studies apart by an attribute: one of patients, studies or series, and no sequence.
func Scopes(tag dicom.Tag) bool {
	level := levelOf(tag)
	return level >= LevelPatient && level <= LevelSeries && !ignored(tag) && dicom.VROf(tag) != dicom.SQ
}

// Covers reports whether a study is among those that keys describe (PS3.4 §C.2.2.2): each key of the patient or study
// matches, and one of its series matches all those of series. What a study does not say it does not match. A
// study that the catalog does not have is not among them. Annotations do not count.
func (r *Reader) Covers(ctx context.Context, studyInstanceUID string, keys []Key) (covered bool, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.studyRow(studyInstanceUID)
		if row == nil || err != nil {
			return err
		}
		var ofStudy, ofSeries []matcher
		for _, k := range keys {
			if k.Tag == dicom.Modality {
				k.Tag = dicom.ModalitiesInStudy
			}
			if levelOf(k.Tag) == LevelSeries {
				ofSeries = append(ofSeries, compile(k))
			} else {
				ofStudy = append(ofStudy, compile(k))
			}
		}
		study, err := v.recordForViews(row, ofStudy)
		if err != nil {
			return err
		}
		if covered, err = said(ofStudy, study); !covered || err != nil || len(ofSeries) == 0 {
			return err
		}
		covered = false
		return v.eachShown(row.uid, "", func(series *seriesRow) (bool, error) {
			if covered, err = said(ofSeries, &record{v: v, study: row, series: series}); covered {
				covered, err = v.countsForViews(series)
			}
			return !covered, err
		})
	})
	return covered && err == nil, err
}

// said reports whether a record has what every key asks for.
func said(keys []matcher, r *record) (bool, error) {
	for i := range keys {
		a, present, err := r.find(keys[i].tag)
		if !present || err != nil || !keys[i].matches(a) {
			return false, err
		}
	}
	return true, nil
}
