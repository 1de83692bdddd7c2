package reports

import (
	"context"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// Rank says which content includes each series of a study that is not images. It serves query.RankWith.
func Rank(ctx context.Context, r *catalog.Reader, study string) (query.Ranks, error) {
	all, err := catalog.ClassesOfSeries(ctx, r, study)
	if err != nil {
		return nil, err
	}
	ranks, hasVersions := query.Ranks{}, false
	for _, series := range all {
		isImage := func(class string) bool { return query.RankOfClass(class) == access.ContentImages }
		if !catalog.IsNote(series.Modality) && slices.ContainsFunc(series.Classes, isImage) {
			continue
		}
		isFinal, isVersion, err := judge(ctx, r, study, series)
		if ranks[series.UID] = access.ContentCurrent; err != nil {
			return nil, err
		} else if isFinal {
			ranks[series.UID] = access.ContentFinal
		}
		hasVersions = hasVersions || isVersion
	}
	if !hasVersions {
		return ranks, nil
	}
	versions, err := List(ctx, r, study)
	for _, v := range versions {
		for _, series := range v.Series() {
			if v.Superseded {
				ranks[series] = access.ContentAll
			} else if v.Status.isSigned() {
				ranks[series] = access.ContentFinal
			}
		}
	}
	return ranks, err
}

// judge reports whether a series has only documents and signed Structured Reports, or else whether it
// is a version of a report from HL7.
func judge(ctx context.Context, r *catalog.Reader, study string, series catalog.SeriesClasses) (isFinal, isVersion bool, _ error) {
	q := &catalog.Query{Level: catalog.LevelImage, Keys: []catalog.Key{key(dicom.StudyInstanceUID, study), key(dicom.SeriesInstanceUID, series.UID)}}
	for m, err := range r.Search(ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, q) {
		if err != nil || IsReport(m.Attributes) {
			return false, err == nil, err
		}
		isDocument := series.Modality == "DOC" || query.RankOfClass(m.Attributes.String(dicom.SOPClassUID)) == access.ContentFinal
		if !isDocument && (m.Attributes.String(dicom.CompletionFlag) != "COMPLETE" || m.Attributes.String(dicom.VerificationFlag) != "VERIFIED") {
			return false, false, nil
		}
	}
	return true, false, nil
}
