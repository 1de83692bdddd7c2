package curate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An Answer is a person's response to a question of quality control.
type Answer string

const (
	// AnswerKeep: what is served is right; the other version stays aside. Of a question about the patient: the study's patient is right, and
	// everything in the study leaves with that name.
	AnswerKeep Answer = "keep"
	// AnswerServe: the other version is served in its place, or the study belongs to the other patient.
	AnswerServe Answer = "serve"
	// AnswerBoth: both are served; the other version gets a SOP Instance UID of its own, or its series a study of the other patient.
	AnswerBoth Answer = "both"
)

// RaiseQuestions checks the identities of the latest studies now. Without a quorum it does nothing.
func (s *Service) RaiseQuestions(ctx context.Context) {
	if s.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout) == nil && s.cfg.Identities != nil {
		soon, cancel := context.WithTimeout(ctx, cluster.CatchUpTimeout)
		defer cancel()
		_ = s.cfg.Identities.Check(soon) // its job reports a lasting error
	}
}

// Questions returns the open questions of quality control, oldest first. The principal needs
// access.Curate.
func (s *Service) Questions(ctx context.Context, p catalog.Principal) ([]catalog.QCItem, error) {
	if err := s.cfg.Guard.Authorize(ctx, p, access.Curate); err != nil {
		return nil, err
	}
	s.RaiseQuestions(ctx)
	var list []catalog.QCItem
	for item, err := range s.catalog.QC(ctx) {
		if err != nil {
			return nil, err
		}
		list = append(list, item)
	}
	slices.SortStableFunc(list, func(x, y catalog.QCItem) int { return x.At.Compare(y.At) })
	reach := s.cfg.Finder.Reach(p, access.Curate)
	return keepWithin(list, func(item catalog.QCItem) error { return requireQuestion(ctx, reach, item) })
}

// Settle answers one question of Questions for the whole ring. UndoCorrection asks it again. Errors
// are those of Correct.
func (s *Service) Settle(ctx context.Context, p catalog.Principal, item catalog.QCItem, answer Answer, why string) (*catalog.CorrectionRecord, error) {
	d, err := Resend{s, p, []catalog.QCItem{item}}.answer(ctx, item, answer, why)
	if err != nil {
		return nil, err
	}
	return s.Correct(ctx, p, d)
}

// DecisionFor returns the correction that answers a question, with the whole of its Resend.
func DecisionFor(ctx context.Context, s *Service, p catalog.Principal, item catalog.QCItem, answer Answer, why string) (d Decision, err error) {
	r := Resend{service: s, who: p}
	if item.Kind.IsResend() {
		if r, err = ResendOf(ctx, s, p, item); err != nil {
			return d, err
		}
	}
	return r.answer(ctx, item, answer, why)
}

// answer returns the correction for a question. It uses the versions of r only if that is about one.
func (r Resend) answer(ctx context.Context, item catalog.QCItem, answer Answer, why string) (Decision, error) {
	s := r.service
	err := s.authorizeQuestion(ctx, r.who, item)
	if err == nil && (item.Kind.OfStudy() || item.Kind == catalog.QCPatient) { // the study may have been given to somebody else
		err = s.cfg.Ring.PrepareDecision(ctx, s.cfg.Ring.AsSystem(), "")
	}
	if err != nil {
		return Decision{}, err
	}
	return r.decide(ctx, item, answer, why)
}

// decide is answer by the local catalog, which needs no quorum.
func (r Resend) decide(ctx context.Context, item catalog.QCItem, answer Answer, why string) (d Decision, err error) {
	s := r.service
	d = Decision{New: true, Correction: catalog.Correction{Version: item.Version, QC: item.Kind, Why: why}}
	switch {
	case answer != AnswerKeep && answer != AnswerServe && answer != AnswerBoth:
		err = fmt.Errorf("%w: the answer must be keep, serve or both", status.ErrMalformed)
	case item.Kind.OfStudy():
		err = s.settleStudy(ctx, &d, item, answer)
	case item.Kind == catalog.QCPatient:
		err = s.settlePatient(ctx, &d, item, answer)
	case item.Kind.IsResend():
		d, err = r.decision(ctx, answer, why)
	case answer == AnswerKeep:
		d.Kind = catalog.KeepVersion
	default:
		err = fmt.Errorf("%w: quality control cannot serve an erased instance again; answer keep to leave it hidden", status.ErrConflict)
	}
	return d, err
}

// Discard permanently deletes the version that a question is about. The served version stays.
// Errors: ErrDenied, ErrNotFound, ErrConflict if the study is held or the question is about the
// patient, ErrUnavailable without a quorum.
func (s *Service) Discard(ctx context.Context, p catalog.Principal, item catalog.QCItem) error {
	if item.Kind.OfStudy() {
		return fmt.Errorf("%w: the question is about a whole study; answer it, or move or reject the study", status.ErrConflict)
	}
	if item.Kind == catalog.QCPatient {
		return fmt.Errorf("%w: this object is being served, so it cannot be discarded; answer keep, serve or both, or reject the object", status.ErrConflict)
	}
	return s.decideRemoval(ctx, p, access.Delete, item.StudyInstanceUID, catalog.Discard{Version: item.Version})
}

// settlePatient makes a decision of an answer about whose a study is.
func (s *Service) settlePatient(ctx context.Context, d *Decision, item catalog.QCItem, answer Answer) error {
	shown, err := s.catalog.Shown(ctx, item.Version)
	if err != nil {
		return decisionError(err)
	}
	study, err := s.catalog.Study(ctx, shown.StudyInstanceUID)
	if err != nil {
		return decisionError(err)
	}
	d.Kind, d.Study = catalog.MoveStudy, shown.StudyInstanceUID
	if answer == AnswerKeep {
		if v, err := s.verdict(ctx, d.Study); err != nil || v.Kind != 0 {
			return cmp.Or(err, fmt.Errorf("%w: the study's own patient is in question; answer that first", status.ErrConflict))
		}
		d.To, d.PatientAttributes = study.PatientKey, study.PatientAttributes
		return nil
	}
	header, err := s.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(shown.Located))
	if err != nil {
		return err
	}
	facts, err := dicom.ExtractFacts(header)
	if err != nil {
		return fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	d.To = shown.Instance.PatientKey
	if d.PatientAttributes, err = facts.Patient.Encode(nil, dicom.ExplicitVRLittleEndian); err != nil {
		return err
	}
	if answer == AnswerServe {
		isTaken, err := isAnothersID(ctx, s.catalog.Reader, d.Study, person{d.To, catalog.TraitsIn(facts.Patient)})
		if isTaken {
			err = fmt.Errorf("%w: another person has this object's Patient ID; give the study to its patient with osteon study move", status.ErrConflict)
		}
		return err
	}
	// All of the series goes with it; one that mixes patients cannot be told apart so.
	for l, err := range s.catalog.Served(ctx, shown.StudyInstanceUID, item.SeriesInstanceUID) {
		if err != nil {
			return err
		}
		if l.Instance.PatientKey != d.To {
			return fmt.Errorf("%w: objects of the series name several patients; answer serve or keep, which applies to the whole study", status.ErrConflict)
		}
	}
	d.Kind, d.Series = catalog.MoveSeries, item.SeriesInstanceUID
	return nil
}

// Difference is an attribute that two versions do not share, as text; "" where one lacks it.
type Difference struct {
	Keyword       string
	Served, Other string
}

// Differences compares the headers of the version that a question is about and of the one that is served; for a question about the patient
// that is the first of the study. Long and binary values are compared by their length. ErrDenied without access.Curate.
func (s *Service) Differences(ctx context.Context, p catalog.Principal, item catalog.QCItem) ([]Difference, error) {
	if err := s.authorizeQuestion(ctx, p, item); err != nil {
		return nil, err
	}
	if item.Kind.OfStudy() {
		return comparison{s, s.cfg.Finder.Reach(p, access.Curate)}.of(ctx, item.StudyInstanceUID)
	}
	served := item.Served
	if item.Kind == catalog.QCPatient {
		for l, err := range s.catalog.Versions(ctx, item.StudyInstanceUID, "") {
			if err != nil {
				return nil, err
			}
			if l.Instance.Version != item.Version {
				served = l.Instance.Version
				break
			}
		}
	}
	var headers [2]*dicom.Dataset
	for i, version := range []catalog.VersionID{served, item.Version} {
		headers[i] = &dicom.Dataset{}
		if version == (catalog.VersionID{}) { // erased: there is no other
			continue
		}
		l, err := s.catalog.Find(ctx, version)
		if err != nil {
			return nil, decisionError(err)
		}
		if headers[i], err = s.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(l)); err != nil {
			return nil, err
		}
	}
	if item.Kind == catalog.QCPatient && served == (catalog.VersionID{}) { // only the study still names its patient
		shown, err1 := s.catalog.Shown(ctx, item.Version)
		study, err2 := s.catalog.Study(ctx, shown.StudyInstanceUID)
		err := cmp.Or(err1, err2)
		if err == nil {
			headers[0], err = dicom.Decode(study.PatientAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		}
		if err == nil {
			headers[0].SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
		} else if !status.IsNotFound(err) {
			return nil, err
		}
	}
	return differences(headers[0], headers[1]), nil
}

func differences(a, b *dicom.Dataset) (list []Difference) {
	tags := map[dicom.Tag]bool{}
	for _, d := range []*dicom.Dataset{a, b} {
		for i := range d.Elements {
			tags[d.Elements[i].Tag] = true
		}
	}
	var sorted []dicom.Tag
	for tag := range tags {
		sorted = append(sorted, tag)
	}
	slices.Sort(sorted)
	for _, tag := range sorted {
		d := Difference{Keyword: tag.Keyword(), Served: shortText(a, tag), Other: shortText(b, tag)}
		if d.Keyword == "" {
			d.Keyword = tag.String()
		}
		if d.Served != d.Other {
			list = append(list, d)
		}
	}
	return list
}

// shortText returns a value as a person compares it.
func shortText(d *dicom.Dataset, tag dicom.Tag) string {
	el := d.Get(tag)
	switch {
	case el == nil:
		return ""
	case el.Bulk != nil:
		return fmt.Sprint(el.Bulk.Length, " bytes")
	case el.VR == dicom.SQ:
		return fmt.Sprint(len(el.Items), " items")
	}
	text := strings.Join(d.Strings(tag), `\`)
	if runes := []rune(text); len(runes) > differenceMax {
		text = string(runes[:differenceMax]) + "..."
	}
	return text
}
