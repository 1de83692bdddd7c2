package share

import (
	"context"
	"errors"
	"iter"
	"slices"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// plain is the dicomweb.Source of a link that shows its studies as they are. The archive's guard
// keeps the holder to those studies.
type plain struct {
	archive *dicomsvc.Archive
	studies []string
}

// Search names the link's studies in every query, so that no search reads the whole catalog.
func (s plain) Search(ctx context.Context, p catalog.Principal, q *catalog.Query) iter.Seq2[*catalog.Match, error] {
	narrowed, studies := *q, slices.Clone(s.studies)
	narrowed.Keys = nil
	for _, key := range q.Keys {
		if key.Tag == dicom.SOPClassesInStudy { // a link does not show them, so it does not match them
			key.Values = nil
		}
		if key.Tag != dicom.StudyInstanceUID {
			narrowed.Keys = append(narrowed.Keys, key)
		} else if slices.ContainsFunc(key.Values, func(v string) bool { return v != "" && v != "*" }) {
			studies = slices.DeleteFunc(studies, func(uid string) bool { return !slices.Contains(key.Values, uid) })
		}
	}
	studies, err := s.matchShown(ctx, p, studies, narrowed.Keys)
	if err != nil {
		return func(yield func(*catalog.Match, error) bool) { yield(nil, err) }
	} else if len(studies) == 0 {
		return func(func(*catalog.Match, error) bool) {}
	}
	narrowed.Keys = append(narrowed.Keys, studyKey(studies...))
	return func(yield func(*catalog.Match, error) bool) {
		var shown *dicom.Dataset
		for m, err := range s.archive.Search(ctx, p, &narrowed) {
			if err == nil && m.StudyInstanceUID != "" && slices.ContainsFunc(countTags, m.Attributes.Has) {
				if shown == nil || shown.String(dicom.StudyInstanceUID) != m.StudyInstanceUID {
					shown, err = s.countShown(ctx, p, m.StudyInstanceUID)
				}
				for _, tag := range countTags {
					if m.Attributes.Has(tag) {
						m.Attributes.SetStrings(tag, shown.Strings(tag)...)
					}
				}
			}
			if err == nil && q.Level == catalog.LevelSeries {
				err = s.recount(ctx, p, m)
			}
			if !yield(m, err) || err != nil && !verdict.Is(err) {
				return
			}
		}
	}
}

// recount leaves the withheld reports out of the count of a series.
func (s plain) recount(ctx context.Context, p catalog.Principal, series *catalog.Match) error {
	if n, _ := series.Attributes.Int(dicom.NumberOfSeriesRelatedInstances); n < 2 || !catalog.IsNote(series.Attributes.String(dicom.Modality)) {
		return nil
	}
	n, keys := 0, []catalog.Key{studyKey(series.StudyInstanceUID), {Tag: dicom.SeriesInstanceUID, VR: dicom.UI, Values: []string{series.SeriesInstanceUID}}}
	for _, err := range verdict.Aside(s.archive.Search(access.Undisclosed(ctx), p, &catalog.Query{Level: catalog.LevelImage, Keys: keys})) {
		if n++; err != nil {
			return err
		}
	}
	series.Attributes.SetInt(dicom.NumberOfSeriesRelatedInstances, n)
	return nil
}

// countTags would tell the holder of a link that a report is withheld.
var countTags = []dicom.Tag{dicom.ModalitiesInStudy, dicom.SOPClassesInStudy, dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances}

// matchShown drops the studies that match a key of countTags only by what is withheld.
func (s plain) matchShown(ctx context.Context, p catalog.Principal, studies []string, keys []catalog.Key) (kept []string, _ error) {
	keys = slices.DeleteFunc(slices.Clone(keys), func(k catalog.Key) bool { return !slices.Contains(countTags, k.Tag) || len(k.Values) == 0 })
	filter, err := catalog.NewFilter(keys)
	if len(keys) == 0 || err != nil { // the search refuses such keys
		return studies, nil
	}
	for _, uid := range studies {
		shown, err1 := s.countShown(ctx, p, uid)
		set, err2 := shown.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		} else if filter.Match(set) {
			kept = append(kept, uid)
		}
	}
	return kept, nil
}

// countShown returns the countTags for the series of a study that p sees. It leaves the classes empty.
func (s plain) countShown(ctx context.Context, p catalog.Principal, study string) (*dicom.Dataset, error) {
	shown, instances := dicom.ItemWith(dicom.StudyInstanceUID, study), 0
	var modalities []string
	for m, err := range verdict.Aside(s.archive.Search(access.Undisclosed(ctx), p, &catalog.Query{Level: catalog.LevelSeries, Keys: []catalog.Key{studyKey(study)}})) {
		if err == nil {
			err = s.recount(ctx, p, m)
		}
		if err != nil {
			return shown, err
		}
		n, _ := m.Attributes.Int(dicom.NumberOfSeriesRelatedInstances)
		modalities, instances = append(modalities, m.Attributes.String(dicom.Modality)), instances+n
	}
	shown.SetInt(dicom.NumberOfStudyRelatedSeries, len(modalities))
	shown.SetInt(dicom.NumberOfStudyRelatedInstances, instances)
	slices.Sort(modalities)
	shown.SetStrings(dicom.ModalitiesInStudy, slices.DeleteFunc(slices.Compact(modalities), func(m string) bool { return m == "" })...)
	return shown, nil
}

// corrected never selects instances as they were received: those may name another patient.
func corrected(sel query.Selection) query.Selection {
	sel.Original = false
	return sel
}

func (s plain) Instances(ctx context.Context, p catalog.Principal, sel query.Selection) iter.Seq2[*retrieve.Instance, error] {
	return s.archive.Instances(ctx, p, corrected(sel))
}

func (s plain) Headers(ctx context.Context, p catalog.Principal, sel query.Selection) iter.Seq2[*retrieve.Described, error] {
	return s.archive.LeanHeaders(ctx, p, corrected(sel))
}

func (s plain) Frames(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (*dicom.FrameTable, error) {
	return s.archive.Frames(ctx, p, in)
}

func (s plain) Open(ctx context.Context, p catalog.Principal, in *retrieve.Instance) (dicomweb.Object, error) {
	o, err := s.archive.Open(ctx, p, in)
	if err != nil {
		return nil, err
	}
	return o, nil
}

// together is a Source that selects all of its studies, whichever one a request names.
type together struct {
	dicomweb.Source
	selection query.Selection
}

func (t together) Instances(ctx context.Context, p catalog.Principal, sel query.Selection) iter.Seq2[*retrieve.Instance, error] {
	t.selection.Judged = sel.Judged
	return t.Source.Instances(ctx, p, t.selection)
}

func (t together) Headers(ctx context.Context, p catalog.Principal, sel query.Selection) iter.Seq2[*retrieve.Described, error] {
	t.selection.Judged = sel.Judged
	return t.Source.Headers(ctx, p, t.selection)
}
