package batch

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// A Preview says whose studies a request names, and what of them would leave now.
type Preview struct {
	Studies int `json:"studies"`
	// Patients counts the Patient IDs. If Partial is set, only the first 1,000 studies were read.
	Patients int  `json:"patients"`
	Partial  bool `json:"partial,omitempty"`
	// Named has the first five patients.
	Named []NamedPatient `json:"named"`
	// Series lists the series of the studies, unless those are more than 20.
	Series []PreviewedSeries `json:"series"`
}

// A NamedPatient is a patient of a Preview.
type NamedPatient struct {
	Patient
	Name      string `json:"patient_name"`
	BirthDate string `json:"birth_date"`
}

// A PreviewedSeries is a series of a Preview.
type PreviewedSeries struct {
	UID         string `json:"series"`
	Modality    string `json:"modality"`
	Description string `json:"description"`
	Instances   int    `json:"instances"`
	// IsImages is false for reports, documents and notes, and IsReplaced is set for a replaced report.
	IsImages   bool `json:"images"`
	IsReplaced bool `json:"replaced"`
	Leaves     bool `json:"leaves"`
}

// Preview describes a request to send, share or download, and stores nothing. It needs no quorum.
// Errors: ErrDenied, ErrMalformed, ErrNotFound.
func (s *Service) Preview(ctx context.Context, p catalog.Principal, q Request) (out Preview, err error) {
	if q.Action != Send && q.Action != Share && q.Action != Download {
		return out, invalid("only a send, a share or a download has a preview")
	}
	c, err := s.guard.Begin(p, access.Query)
	c.Operation = "show what would leave"
	defer func() { c.End(ctx, err) }()
	if err == nil {
		q.Content, err = q.Content.Clean(q.usualContent())
	}
	var uids []string
	if err == nil {
		uids, err = s.selected(ctx, c.Who, q)
	}
	if err != nil {
		return out, err
	}
	out = Preview{Partial: len(uids) > previewedMax, Named: []NamedPatient{}, Series: []PreviewedSeries{}}
	seen := map[catalog.PatientKey]bool{}
	for _, uid := range uids[:min(len(uids), previewedMax)] {
		study, err := s.study(ctx, c.Who, access.Query, uid)
		if errors.Is(err, errNoStudy) {
			continue
		}
		if err == nil && len(uids) <= detailedMax {
			err = s.addSeries(ctx, c.Who, &out, &q.Task, uid)
		}
		if err != nil {
			return out, err
		}
		key := study.PatientKey
		isNew := !seen[key] || catalog.PlaceholderID(key.ID)
		if isNamed := isNew && len(out.Named) < namedMax; isNamed || len(uids) <= detailedMax {
			if c.Show(ctx, uid, key); isNamed {
				traits := catalog.TraitsOf(study.PatientAttributes)
				out.Named = append(out.Named, NamedPatient{Patient{key.ID, key.Issuer}, traits.Name, traits.BirthDate})
			}
		}
		if out.Studies, seen[key] = out.Studies+1, true; isNew {
			out.Patients++
		}
	}
	if c.Instances = out.Studies; out.Studies == 0 {
		return out, errNoStudy
	}
	return out, nil
}

func (s *Service) addSeries(ctx context.Context, p catalog.Principal, out *Preview, t *Task, study string) error {
	queries := s.cfg.Archive.Queries()
	withheld, err1 := query.Withheld(ctx, queries, study, t.content(), t.Action == Share || t.Disc)
	replaced, _ := query.Withheld(ctx, queries, study, access.ContentCurrent, false) // err1 has its error if reports leave
	notes, err2 := query.Withheld(ctx, queries, study, access.ContentImages, false)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	q := &catalog.Query{Level: catalog.LevelSeries, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}}}}
	for m, err := range verdict.Aside(queries.Search(access.Undisclosed(ctx), p, q)) {
		if err != nil {
			return err
		}
		one := PreviewedSeries{UID: m.SeriesInstanceUID, Modality: m.Attributes.String(dicom.Modality), Description: m.Attributes.String(dicom.SeriesDescription)}
		one.Instances, _ = m.Attributes.Int(dicom.NumberOfSeriesRelatedInstances)
		one.IsImages, one.IsReplaced = !slices.Contains(notes, one.UID), slices.Contains(replaced, one.UID)
		one.Leaves = !slices.Contains(withheld, one.UID)
		if out.Series = append(out.Series, one); one.IsImages || !one.Leaves || one.Instances < 2 {
			continue
		}
		// A device can keep a draft in the series of its final report.
		rest := one
		rest.Leaves, rest.Instances = false, 0
		keys := append(slices.Clone(q.Keys), catalog.Key{Tag: dicom.SeriesInstanceUID, VR: dicom.UI, Values: []string{one.UID}})
		for m, err := range verdict.Aside(queries.Search(access.Undisclosed(ctx), p, &catalog.Query{Level: catalog.LevelImage, Keys: keys})) {
			if err != nil {
				return err
			} else if slices.Contains(withheld, m.SOPInstanceUID) {
				rest.Instances++
			}
		}
		if out.Series[len(out.Series)-1].Instances -= rest.Instances; rest.Instances > 0 {
			out.Series = append(out.Series, rest)
		}
	}
	return nil
}
