package curate

import (
	"context"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/raft/catalog"
)

// visitRowsMin is the cost in rows from which a patient's last visit is cached. Cheaper searches
// are repeated, so the cache does not grow with every patient of the archive.
const visitRowsMin = 16

// A retentionJudge applies one set of rules to the studies of one pass over the catalog.
type retentionJudge struct {
	service *Service
	rules   []RetentionRule
	// meant holds, for each rule, the modalities that its text stands for: see parse.MeantModalities.
	meant  [][]string
	visits map[catalog.PatientKey]time.Time
}

func newRetentionJudge(s *Service, rules []RetentionRule) *retentionJudge {
	j := &retentionJudge{service: s, rules: rules, visits: map[catalog.PatientKey]time.Time{}}
	for _, r := range rules {
		j.meant = append(j.meant, parse.MeantModalities(r.Modality))
	}
	return j
}

// expiry returns until when a study is kept. It names no rule when the study is kept for ever. Every
// modality of a study must have a rule, and the longest period counts.
//
// Older releases stored a rule's modality as it was typed, such as "MG,CT". Such a rule keeps the
// studies that it was meant for, but it never lets a study expire that no other rule covers.
func (j *retentionJudge) expiry(ctx context.Context, m *catalog.Match) (e Expired, err error) {
	date, dated := storedDate(m, dicom.StudyDate)
	modalities := m.Attributes.Strings(dicom.ModalitiesInStudy)
	if !dated || len(modalities) == 0 {
		return Expired{}, nil
	}
	applies := make([]bool, len(j.rules))
	for _, modality := range modalities {
		covered := false
		for i, r := range j.rules {
			fits := r.Modality == "" || strings.EqualFold(r.Modality, modality)
			covered = covered || fits
			applies[i] = applies[i] || fits || slices.Contains(j.meant[i], strings.ToUpper(modality))
		}
		if !covered {
			return Expired{}, nil
		}
	}
	if date, err = j.service.taken(ctx, m.StudyInstanceUID, date); err != nil {
		return Expired{}, err
	}
	born, hasBirthDate := storedDate(m, dicom.PatientBirthDate)
	var visited time.Time
	for i, r := range j.rules {
		if !applies[i] {
			continue
		}
		if r.UntilAge > 0 && !hasBirthDate {
			return Expired{}, nil
		}
		from := date
		if r.LastVisit {
			if visited.IsZero() {
				if visited, err = j.lastVisit(ctx, m.PatientKey); err != nil {
					return Expired{}, err
				}
			}
			from = laterDay(date, visited)
		}
		until := from.AddDate(r.Years, 0, 0)
		if r.UntilAge > 0 {
			until = laterDay(until, born.AddDate(r.UntilAge, 0, 0))
		}
		if e.Rule == "" || until.After(e.Until) {
			e.Rule, e.Until = r.Name, until
		}
	}
	holds, err := j.service.catalog.HoldsOf(ctx, m.StudyInstanceUID)
	e.Study, e.Held = m.StudyInstanceUID, len(holds) > 0
	return e, err
}

// lastVisit returns the date of a patient's latest study. Studies without a Patient ID belong to
// different people, so for them it returns the zero time.
func (j *retentionJudge) lastVisit(ctx context.Context, patient catalog.PatientKey) (time.Time, error) {
	last, cached := j.visits[patient]
	if cached || patient.ID == "" {
		return last, nil
	}
	q := &catalog.Query{
		Level: catalog.LevelStudy, Relational: true, Stats: new(catalog.Stats),
		Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{patient.ID}}},
	}
	for m, err := range j.service.catalog.Search(ctx, j.service.cfg.Ring.AsSystem(), q) {
		if err != nil {
			return last, err
		}
		if m.PatientKey != patient {
			continue
		}
		date, _ := storedDate(m, dicom.StudyDate) // without a date, the day of arrival counts
		if date, err = j.service.taken(ctx, m.StudyInstanceUID, date); err != nil {
			return last, err
		}
		last = laterDay(last, date)
	}
	if q.Stats.Examined >= visitRowsMin {
		j.visits[patient] = last
	}
	return last, nil
}

// due judges a study as if none of it were hidden.
func (j *retentionJudge) due(ctx context.Context, study string, at time.Time) (due, held bool, err error) {
	if len(j.rules) == 0 {
		return false, false, nil
	}
	r, err := j.service.catalog.Restored(study)
	if err != nil {
		return false, false, err
	}
	defer r.Close()
	q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}}}}
	for m, err := range r.Search(ctx, j.service.cfg.Ring.AsSystem(), q) {
		if err != nil {
			return false, false, err
		}
		e, err := j.expiry(ctx, m)
		return e.Rule != "" && !e.Until.After(at), e.Held, err
	}
	return false, false, nil
}

var dateSeparators = strings.NewReplacer("-", "", ".", "")

// storedDate reads a date of a match, also in the forms 1997.03.09 and 1997-03-09 of old devices.
func storedDate(m *catalog.Match, tag dicom.Tag) (time.Time, bool) {
	date, err := time.Parse(dicomDate, dateSeparators.Replace(m.Attributes.String(tag)))
	return date, err == nil
}

func laterDay(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
