package share

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// A search of a de-identified link never asks the catalog to match: the answer would confirm a
// guess of the patient's name. It matches and answers with these de-identified attributes.
var (
	studyTags = []dicom.Tag{
		dicom.SpecificCharacterSet, dicom.PatientName, dicom.PatientID, dicom.PatientBirthDate, dicom.PatientSex, dicom.PatientAge,
		dicom.StudyInstanceUID, dicom.StudyDate, dicom.StudyTime, dicom.StudyID, dicom.StudyDescription, dicom.AccessionNumber,
		dicom.ReferringPhysicianName, dicom.ModalitiesInStudy, dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances,
	}
	seriesTags = slices.Concat(studyTags, []dicom.Tag{
		dicom.SeriesInstanceUID, dicom.Modality, dicom.SeriesNumber, dicom.SeriesDescription, dicom.SeriesDate, dicom.SeriesTime,
		dicom.BodyPartExamined, dicom.NumberOfSeriesRelatedInstances,
	})
	instanceTags = slices.Concat(seriesTags, []dicom.Tag{
		dicom.SOPInstanceUID, dicom.SOPClassUID, dicom.InstanceNumber, dicom.Rows, dicom.Columns, dicom.BitsAllocated,
		dicom.NumberOfFrames, dicom.AvailableTransferSyntaxUID, dicom.ImageType,
		dicom.ImagePositionPatient, dicom.ImageOrientationPatient, dicom.SliceLocation,
	})
)

// searchable encodes the instanceTags of a de-identified header as a catalog.Filter wants them.
func searchable(header *dicom.Dataset, shown *retrieve.Instance) ([]byte, error) {
	set := dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.StudyInstanceUID, shown.StudyInstanceUID,
		dicom.SeriesInstanceUID, shown.SeriesInstanceUID, dicom.SOPInstanceUID, shown.SOPInstanceUID,
		dicom.AvailableTransferSyntaxUID, shown.TransferSyntaxUID)
	for _, tag := range instanceTags {
		switch el := header.Get(tag); {
		case el == nil || set.Has(tag):
		case dicom.VROf(tag) != dicom.US:
			set.SetStrings(tag, header.Strings(tag)...)
		default:
			if n, ok := header.Int(tag); ok {
				set.SetInt(tag, n)
			}
		}
	}
	return set.Encode(nil, dicom.ExplicitVRLittleEndian)
}

func (d *deidentified) Search(ctx context.Context, p catalog.Principal, q *catalog.Query) iter.Seq2[*catalog.Match, error] {
	return func(yield func(*catalog.Match, error) bool) {
		call, err := d.links.guard.Begin(p, access.Query)
		defer func() { call.End(ctx, err) }()
		if err == nil {
			err = d.search(ctx, &call, q, yield)
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

func (d *deidentified) search(ctx context.Context, call *access.Call, q *catalog.Query, yield func(*catalog.Match, error) bool) error {
	keys := slices.DeleteFunc(slices.Clone(q.Keys), func(k catalog.Key) bool { return !slices.Contains(instanceTags, k.Tag) })
	filter, err := catalog.NewExtendedFilter(keys, q.Extended)
	if err != nil {
		return fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	ofStudy, err := catalog.NewFilter(slices.DeleteFunc(slices.Clone(keys), func(k catalog.Key) bool { return k.Tag != dicom.StudyInstanceUID }))
	if err != nil {
		return fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	skip := q.Offset
	for i, study := range d.link.Studies {
		if !ofStudy.MatchText(dicom.StudyInstanceUID, d.studies[i]) {
			continue
		}
		var v verdict.Verdict
		matches, err := d.matches(ctx, call.Who, study, q.Level, filter, &v)
		if err != nil {
			return err
		}
		if q.Level <= catalog.LevelStudy { // a list of studies is whole, whatever they lack
			v = verdict.Verdict{Behind: v.Behind}
		}
		if !verdict.Hand(v, yield) {
			return nil
		}
		skipped := min(skip, len(matches))
		if skip, matches = skip-skipped, matches[skipped:]; len(matches) == 0 {
			continue
		}
		patient, err := d.project.Remember(ctx, study)
		if err != nil {
			return err
		}
		call.Show(ctx, study, catalog.PatientKey{Issuer: patient.Issuer, ID: patient.ID})
		for _, m := range matches {
			if call.Instances++; !yield(m, nil) || call.Instances == q.Limit {
				return nil
			}
		}
	}
	return nil
}

// matches returns the study, its series or its instances, as far as an instance in them matches. It
// adds the verdict on the study to v.
func (d *deidentified) matches(ctx context.Context, p catalog.Principal, study string, level catalog.Level, filter *catalog.Filter, v *verdict.Verdict) (list []*catalog.Match, err error) {
	var sets []*dicom.Dataset
	var modalities []string
	inSeries := map[string]int{}
	for e, err := range verdict.Into(v, d.entries(access.Undisclosed(ctx), p, query.Selection{StudyInstanceUIDs: []string{study}})) {
		if err != nil {
			return nil, err
		}
		if e.heldBack {
			continue
		}
		set, err := dicom.Decode(slices.Clone(e.attributes), dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			return nil, err
		}
		if m := set.String(dicom.Modality); m != "" && !slices.Contains(modalities, m) {
			modalities = append(modalities, m)
		}
		sets = append(sets, set)
		inSeries[e.shown.SeriesInstanceUID]++
	}
	tags, unique := instanceTags, dicom.SOPInstanceUID
	switch level {
	case catalog.LevelStudy:
		tags, unique = studyTags, dicom.StudyInstanceUID
	case catalog.LevelSeries:
		tags, unique = seriesTags, dicom.SeriesInstanceUID
	}
	listed := map[string]bool{}
	var encoded []byte
	for _, set := range sets {
		if listed[set.String(unique)] {
			continue
		}
		set.SetStrings(dicom.ModalitiesInStudy, modalities...)
		set.SetInt(dicom.NumberOfStudyRelatedSeries, len(inSeries))
		set.SetInt(dicom.NumberOfStudyRelatedInstances, len(sets))
		set.SetInt(dicom.NumberOfSeriesRelatedInstances, inSeries[set.String(dicom.SeriesInstanceUID)])
		if encoded, err = set.Encode(encoded[:0], dicom.ExplicitVRLittleEndian); err != nil {
			return nil, err
		}
		if !filter.Match(encoded) {
			continue
		}
		listed[set.String(unique)] = true
		set.Elements = slices.DeleteFunc(set.Elements, func(el dicom.Element) bool { return !slices.Contains(tags, el.Tag) })
		list = append(list, &catalog.Match{
			Attributes: set, StudyInstanceUID: set.String(dicom.StudyInstanceUID),
			SeriesInstanceUID: set.String(dicom.SeriesInstanceUID), SOPInstanceUID: set.String(dicom.SOPInstanceUID),
		})
	}
	return list, nil
}
