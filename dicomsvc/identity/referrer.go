package identity

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file keeps the questions about series that refer to images which went to another patient. The
// ID of such a question follows from the series alone, so it survives a merge and a further move.

// MovedReport asks whether a report is about another patient than its study's, after a move.
const MovedReport Kind = "moved-report"

// ReferringModalities are those of reports, documents, key images, presentation states and outlines.
var ReferringModalities = []string{"SR", "DOC", "KO", "PR", "SEG", "RTSTRUCT"}

// ReferrerID returns the ID of the question about a series.
func (s *Service) ReferrerID(series string) string {
	return string(MovedReport) + "-" + s.digest("referrer", series)[:16]
}

// AskAboutReferrer raises a MovedReport about a series of a patient's study. An answer holds while the
// series stays with that study and that patient, unless isNewMove is set. It checks no permission.
func (s *Service) AskAboutReferrer(ctx context.Context, patient catalog.PatientKey, study, series string, isNewMove bool) error {
	d := Doubt{
		ID: s.ReferrerID(series), Kind: MovedReport, Patients: []catalog.PatientKey{patient}, Study: study, At: s.cfg.Now().UTC(),
		Why: "The series " + series + " of the study " + study + " may refer to images that are now another patient's. " +
			"Links and discs leave it out until you answer. Read it, and move or reject it if it describes that patient.",
	}
	for {
		was, err := doubts.Get(ctx, s.cfg.Catalog.Reader, d.ID)
		if err != nil && !status.IsNotFound(err) {
			return err
		}
		if was.Study == study && slices.Equal(was.Patients, d.Patients) && (was.Answer == "" || !isNewMove) {
			return nil
		}
		err = s.put(ctx, s.cfg.Ring.AsSystem(), doubts.Put(doubtRecord{Version: recordVersion, Doubt: d, number: was.number}))
		if !errors.Is(err, catalog.ErrRaced) {
			return err
		}
	}
}

// StudyWithMovedReport returns the study about which a work record is an open MovedReport, or "".
func StudyWithMovedReport(w catalog.WorkRecord) string {
	if w.Kind != catalog.WorkDoubt {
		return ""
	}
	if r, err := decodeDoubt(w); err == nil && r.Kind == MovedReport && r.Answer == "" {
		return r.Study
	}
	return ""
}

// openReferrers returns the series of a study about which AskAboutReferrer has an open question.
func (s *Service) openReferrers(ctx context.Context, r *catalog.Reader, study string) (open []string, _ error) {
	all, err := catalog.ClassesOfSeries(ctx, r, study)
	if err != nil && !status.IsNotFound(err) {
		return nil, err
	}
	for _, series := range all {
		if !slices.Contains(ReferringModalities, series.Modality) {
			continue
		}
		if record, err := doubts.Get(ctx, s.cfg.Catalog.Reader, s.ReferrerID(series.UID)); err == nil && record.Answer == "" {
			open = append(open, series.UID)
		} else if err != nil && !status.IsNotFound(err) {
			return nil, err
		}
	}
	return open, nil
}
