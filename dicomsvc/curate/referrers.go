package curate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// referringModalities are those of reports, key images, presentation states and outlines.
var referringModalities = []string{"SR", "KO", "PR", "SEG", "RTSTRUCT"}

// A referrerSearch finds the series that refer to the images of one move, and stay behind.
type referrerSearch struct {
	cfg   *Config
	move  *Decision
	moved map[string]bool // by SOP Instance UID
	reads int
}

// warnOfReferrers adds a warning to e for each such series. It searches the study that the images
// leave, and the other studies of its patient that who may curate.
func warnOfReferrers(ctx context.Context, cfg *Config, who catalog.Principal, d *Decision, e *CorrectionEffect) error {
	if d.Kind != catalog.MoveSeries && d.Kind != catalog.MoveStudy || e.Studies == 0 {
		return nil
	}
	r := &referrerSearch{cfg: cfg, move: d, moved: map[string]bool{}}
	candidates, err := r.candidates(ctx, who, catalog.PatientKey{ID: e.Patient.ID, Issuer: e.Patient.Issuer})
	if len(candidates) == 0 || err != nil {
		return err
	}
	err = r.each(ctx, d.Study, d.Series, func(in *retrieve.Instance) bool {
		r.moved[in.SOPInstanceUID] = d.Instance == "" || d.Instance == in.SOPInstanceUID
		return true
	})
	if err != nil {
		return err
	}
	reading, cancel := context.WithTimeout(ctx, referrersTimeout)
	defer cancel()
	for _, m := range candidates {
		if finding := r.judge(reading, m); finding != "" {
			e.Consequences.Warnings = append(e.Consequences.Warnings, r.warning(m, finding))
		}
	}
	return ctx.Err()
}

// candidates returns the series of referringModalities, first those of the study that is left.
func (r *referrerSearch) candidates(ctx context.Context, who catalog.Principal, patient catalog.PatientKey) (list []*catalog.Match, err error) {
	studies, err := r.otherStudies(ctx, who, patient)
	if err != nil {
		return nil, err
	}
	if r.move.Series != "" { // a whole study takes its own series along
		studies = slices.Insert(studies, 0, r.move.Study)
	}
	for _, study := range studies {
		q := &catalog.Query{Level: catalog.LevelSeries, Keys: []catalog.Key{
			{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}},
		}}
		for m, err := range r.cfg.Catalog.Search(ctx, r.cfg.Ring.AsSystem(), q) {
			if err != nil {
				return nil, decisionError(err)
			}
			modality := m.Attributes.String(dicom.Modality)
			if m.SeriesInstanceUID != r.move.Series && slices.Contains(referringModalities, modality) {
				list = append(list, m)
			}
		}
	}
	return list, nil
}

func (r *referrerSearch) otherStudies(ctx context.Context, who catalog.Principal, patient catalog.PatientKey) (list []string, err error) {
	if patient.ID == "" { // such studies belong to different people
		return nil, nil
	}
	all, err := r.cfg.Catalog.PatientStudies(ctx, patient)
	reach := r.cfg.Finder.Reach(who, access.Curate)
	for _, study := range all {
		uid := study.StudyInstanceUID
		if covered, err := reach.Covers(ctx, uid); err != nil {
			return nil, err
		} else if covered && uid != r.move.Study && uid != r.move.ToUID {
			list = append(list, uid)
		}
	}
	return list, err
}

func (r *referrerSearch) each(ctx context.Context, study, series string, visit func(*retrieve.Instance) bool) error {
	var selection query.Selection
	if series != "" {
		selection.SeriesInstanceUIDs = []string{series}
	}
	_, err := r.cfg.Finder.EachOfStudy(ctx, r.cfg.Ring.AsSystem(), selection, study, visit)
	return err
}

// judge says how a series relates to the moved images, or returns "" if it refers to none. An
// unreadable report gives no error, because it must not keep images with the wrong patient.
func (r *referrerSearch) judge(ctx context.Context, m *catalog.Match) string {
	var refers, unread bool
	err := r.each(ctx, m.StudyInstanceUID, m.SeriesInstanceUID, func(in *retrieve.Instance) bool {
		if r.reads++; r.reads > referrersReadMax {
			unread = true
			return false
		}
		header, err := r.cfg.Source.Header(ctx, in, dicom.Limits{})
		refers, unread = err == nil && r.refers(header), err != nil
		return !refers && !unread
	})
	switch {
	case refers:
		return "refers to images of this move"
	case unread || err != nil:
		return "could not be checked for references to images of this move"
	}
	return ""
}

// refers searches set, whose depth the parser has limited.
func (r *referrerSearch) refers(set *dicom.Dataset) bool {
	return r.moved[set.String(dicom.ReferencedSOPInstanceUID)] ||
		slices.ContainsFunc(set.Elements, func(el dicom.Element) bool {
			return slices.ContainsFunc(el.Items, r.refers)
		})
}

func (r *referrerSearch) warning(m *catalog.Match, finding string) string {
	place := "its study"
	if m.StudyInstanceUID != r.move.Study {
		place = "the patient's study " + m.StudyInstanceUID
	}
	name := cmp.Or(m.Attributes.String(dicom.SeriesDescription), "unnamed")
	return fmt.Sprintf("The %s series %q (%s) %s. It stays in %s. Open it, and move or reject it if it is wrong there.",
		m.Attributes.String(dicom.Modality), name, m.SeriesInstanceUID, finding, place)
}
