package catalog

import (
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// A clinician chooses the attributes of an annotation, so they must not decide who sees its study.

const (
	// AnnotationMark ends the CallingAE of an annotation. Journals, packs and rescues keep that
	// field. The mark is longer than an AE title, so a sender cannot set it.
	AnnotationMark = `\saved annotation`
	// ProgramMark is the CallingAE of an object that a program has sent by STOW-RS. What a person has
	// imported has no CallingAE.
	ProgramMark = `\sent by a program`
	// EditionAnnotations is the edition from which every node obeys the mark.
	EditionAnnotations = 6
)

// IsAnnotation reports whether the instance was stored under the right to annotate.
func (in *Instance) IsAnnotation() bool { return strings.HasSuffix(in.CallingAE, AnnotationMark) }

// IsAnnotationClass reports whether a SOP class is Enhanced SR, Comprehensive SR, Comprehensive 3D
// SR or Key Object Selection. No annotation has another class.
func IsAnnotationClass(uid string) bool {
	kind, ok := strings.CutPrefix(uid, "1.2.840.10008.5.1.4.1.1.88.")
	return ok && slices.Contains([]string{"22", "33", "34", "59"}, kind)
}

// countsForViews reports whether a series serves an instance and holds no annotation.
func (v *view) countsForViews(series *seriesRow) (counts bool, err error) {
	if !slices.ContainsFunc(series.classes.names(), IsAnnotationClass) {
		return series.instances > 0, nil
	}
	err = v.eachVersion(series, func(l Located, _ int32) bool {
		counts = !l.Instance.IsAnnotation()
		return counts
	})
	return counts, err
}

// recordForViews returns the record of a study. The totals that keys test leave annotations out.
func (v *view) recordForViews(study *studyRow, keys []matcher) (r *record, err error) {
	tests := func(tags ...dicom.Tag) bool {
		return slices.ContainsFunc(keys, func(m matcher) bool { return slices.Contains(tags, m.tag) })
	}
	r = &record{v: v, study: study}
	ofPatient := tests(dicom.NumberOfPatientRelatedSeries, dicom.NumberOfPatientRelatedInstances)
	if ofPatient || tests(dicom.ModalitiesInStudy, dicom.SOPClassesInStudy,
		dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances) {
		r.study, err = v.withoutAnnotations(study)
	}
	if !ofPatient || study.patient.ID == "" || err != nil {
		return r, err
	}
	r.patient = &patientRow{key: study.patient}
	_, err = v.eachStudyOf(study.patient, func(other *studyRow) (bool, error) {
		other, err := v.withoutAnnotations(other)
		r.patient.studies++
		r.patient.series += other.series
		r.patient.instances += other.instances
		return true, err
	})
	return r, err
}

// withoutAnnotations returns a study's row with the totals of the series that count for views.
func (v *view) withoutAnnotations(study *studyRow) (*studyRow, error) {
	if !slices.ContainsFunc(study.classes.names(), IsAnnotationClass) {
		return study, nil
	}
	row := *study
	row.series, row.instances, row.modalities, row.classes = 0, 0, nil, nil
	return &row, v.eachShown(row.uid, "", func(series *seriesRow) (bool, error) {
		counts, err := v.countsForViews(series)
		if counts {
			row.addToTotals(series)
		}
		return true, err
	})
}

// Sender is CallingAE without the ProgramMark.
func (in *Instance) Sender() string { return strings.TrimPrefix(in.CallingAE, ProgramMark) }
