package reports

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// ReplacedByDevices maps each instance that a device has replaced to the series of its current version.
// It also has each series in which all instances are replaced. It passes over a header that cannot be
// read, because a report must not hold up a search.
func ReplacedByDevices(ctx context.Context, r *catalog.Reader, source *retrieve.Source, study string) map[string]string {
	successors := map[string]string{}
	if all, err := catalog.ClassesOfSeries(ctx, r, study); err == nil {
		_, _ = rank(ctx, r, source, study, all, query.Ranks{}, successors)
	}
	return successors
}

// rank adds a study's reports and other notes to ranks. It also fills in successors, as ReplacedByDevices
// describes them.
func rank(ctx context.Context, r *catalog.Reader, source *retrieve.Source, study string, all []catalog.SeriesClasses,
	ranks query.Ranks, successors map[string]string) (_ query.Ranks, unread error) {
	var notes, ours []*catalog.Match // from devices, and from HL7
	for _, series := range all {
		q := &catalog.Query{Level: catalog.LevelImage, Keys: []catalog.Key{key(dicom.StudyInstanceUID, study), key(dicom.SeriesInstanceUID, series.UID)}}
		if catalog.IsNote(series.Modality) || !slices.ContainsFunc(series.Classes, isImage) {
			ranks[series.UID] = access.ContentAll // until one of its instances needs less
		} else if others := slices.DeleteFunc(slices.Clone(series.Classes), isImage); len(others) > 0 {
			q.Keys = append(q.Keys, key(dicom.SOPClassUID, others...))
		} else {
			continue
		}
		for m, err := range r.Search(ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, q) {
			if err != nil {
				return nil, err
			} else if IsReport(m.Attributes) {
				ours, ranks[series.UID] = append(ours, m), access.ContentCurrent
			} else {
				notes, ranks[m.SOPInstanceUID] = append(notes, m), rankOf(ctx, r, series.Modality, m)
			}
		}
	}
	if source != nil {
		unread = rankByHeaders(ctx, r, source, notes, ranks, successors)
	}
	for _, m := range notes { // a series leaves if one of its instances does
		if rank, series := ranks[m.SOPInstanceUID], ranks[m.SeriesInstanceUID]; series != "" && !rank.Includes(series) {
			ranks[m.SeriesInstanceUID] = rank
		}
	}
	for _, m := range notes {
		if current := successors[m.SOPInstanceUID]; current != "" && ranks[m.SeriesInstanceUID] == access.ContentAll {
			successors[m.SeriesInstanceUID] = current
		}
	}
	if len(ours) == 0 {
		return ranks, unread
	}
	versions, err := List(ctx, r, study)
	if err != nil {
		return nil, err
	}
	for _, v := range versions {
		for _, series := range v.Series() {
			if v.Superseded {
				ranks[series] = access.ContentAll
			} else if v.Status.isSigned() {
				ranks[series] = access.ContentFinal
			}
		}
	}
	for _, m := range ours {
		ranks[m.SOPInstanceUID] = ranks[m.SeriesInstanceUID]
	}
	return ranks, unread
}

// rankOf judges an object that did not come by HL7. A document that a person has imported needs no
// Verification Flag (PS3.3 §C.24.2).
func rankOf(ctx context.Context, r *catalog.Reader, modality string, m *catalog.Match) access.Content {
	set := m.Attributes
	isDocument := modality == "DOC" || query.RankOfClass(set.String(dicom.SOPClassUID)) == access.ContentFinal
	if isSigned(set) || isDocument && set.String(dicom.VerificationFlag) == "VERIFIED" {
		return access.ContentFinal
	}
	if isDocument && set.String(dicom.VerificationFlag) != "UNVERIFIED" {
		if shown, err := r.ServedAs(ctx, m.SOPInstanceUID); err == nil && shown.Instance.CallingAE == "" {
			return access.ContentFinal
		}
	}
	return access.ContentCurrent
}

func isSigned(set *dicom.Dataset) bool {
	return set.String(dicom.CompletionFlag) == "COMPLETE" && set.String(dicom.VerificationFlag) == "VERIFIED"
}

// The purposes of a reference to an earlier report (PS3.16 CID 7009).
const (
	replacedReport = "DCM 121360"
	addendedReport = "DCM 121361"
)

// rankByHeaders reads what the catalog does not keep of final objects: their Preliminary Flag and their
// predecessors (PS3.3 §C.17.2). A final object also replaces what its predecessors have replaced.
func rankByHeaders(ctx context.Context, r *catalog.Reader, source *retrieve.Source, notes []*catalog.Match,
	ranks query.Ranks, successors map[string]string) (unread error) {
	titles, seriesOf, next := map[string]string{}, map[string]string{}, map[string]string{}
	var pending []string
	for _, m := range notes {
		titles[m.SOPInstanceUID], seriesOf[m.SOPInstanceUID] = codeIn(m.Attributes, dicom.ConceptNameCodeSequence), m.SeriesInstanceUID
		if ranks[m.SOPInstanceUID] == access.ContentFinal && (len(notes) > 1 || isSigned(m.Attributes)) {
			pending = append(pending, m.SOPInstanceUID)
		}
	}
	for ; len(pending) > 0; pending = pending[1:] {
		uid := pending[0]
		shown, err := r.ServedAs(ctx, uid)
		var header *dicom.Dataset
		if err == nil {
			header, err = source.Header(ctx, source.Shown(shown, false), dicom.LeanLimits)
		}
		if err != nil {
			unread = err
			continue
		} else if header.String(dicom.PreliminaryFlag) == "PRELIMINARY" && ranks[uid] != access.ContentAll {
			ranks[uid] = access.ContentCurrent
			continue
		}
		for _, reference := range predecessorsOf(header) {
			former, purpose := reference.String(dicom.ReferencedSOPInstanceUID), codeIn(reference, dicom.PurposeOfReferenceCodeSequence)
			title, isHere := titles[former]
			replaces := purpose == replacedReport || purpose != addendedReport && title == titles[uid]
			if isHere && replaces && former != uid && ranks[former] != access.ContentAll {
				ranks[former], next[former], pending = access.ContentAll, uid, append(pending, former)
			}
		}
	}
	for former, current := range next {
		for range len(next) { // reports may name each other
			current = cmp.Or(next[current], current)
		}
		successors[former] = seriesOf[current]
	}
	return unread
}

func codeIn(set *dicom.Dataset, sequence dicom.Tag) string {
	for _, code := range dicom.ItemsOf(set, sequence) {
		return code.String(dicom.CodingSchemeDesignator) + " " + code.String(dicom.CodeValue)
	}
	return ""
}

func predecessorsOf(header *dicom.Dataset) (references []*dicom.Dataset) {
	for _, study := range dicom.ItemsOf(header, dicom.PredecessorDocumentsSequence) {
		for _, series := range dicom.ItemsOf(study, dicom.ReferencedSeriesSequence) {
			references = append(references, dicom.ItemsOf(series, dicom.ReferencedSOPSequence)...)
		}
	}
	return references
}
