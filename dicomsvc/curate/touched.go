package curate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/internal/label"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Consequences are what a correction touches apart from the studies themselves.
type Consequences struct {
	// Studies are the UIDs of the studies that change.
	Studies []string `json:"studies"`
	// Grants describes their links, queued sends and erasure requests. Each stops if its study becomes
	// another person's.
	Grants []string `json:"grants,omitempty"`
	// Recipients names who has received one of the studies. The admin API fills it in from the audit log.
	Recipients []string `json:"recipients,omitempty"`
	// Warnings are sentences for the person who decides.
	Warnings []string `json:"warnings,omitempty"`
}

// changedBy returns the studies that a correction, or its undoing, may change.
func (s *Service) changedBy(ctx context.Context, c *catalog.Correction) (studies []string, doubted int, err error) {
	claims, err := s.catalog.Claims(ctx, c.Patient)
	for _, claim := range claims {
		if !accepted(claim) {
			doubted++
		} else {
			studies = append(studies, claim.Doubt.Study)
		}
	}
	if c.Patient.ID != "" && err == nil { // the claims of a large patient are cut
		var all []catalog.PatientStudy
		all, err = s.catalog.PatientStudies(ctx, c.Patient)
		for _, study := range all[min(len(all), len(claims)):] {
			studies = append(studies, study.StudyInstanceUID)
		}
	}
	if c.Study != "" {
		studies = append(studies, c.Study)
	}
	if c.Kind == catalog.MoveSeries {
		studies = append(studies, c.ToUID)
	}
	return studies, doubted, err
}

// erasuresOf describes the erasure requests that still name one of the studies.
func (s *Service) erasuresOf(ctx context.Context, studies []string) (list []string, err error) {
	if open, err := s.catalog.OpenRequests(ctx); open == 0 {
		return nil, err
	}
	requests, err := catalog.UnfinishedRequests(ctx, s.catalog.Reader)
	for _, r := range requests {
		if r.Kind == catalog.EraseStudies && slices.ContainsFunc(r.Studies, func(uid string) bool { return slices.Contains(studies, uid) }) {
			list = append(list, fmt.Sprintf("erasure request %x, %s", r.ID[:4], r.State))
		}
	}
	return list, err
}

// guardErasures refuses to change the patient of a study that an erasure names, while the ring's edition
// would erase it all the same.
func (s *Service) guardErasures(ctx context.Context, c *catalog.Correction) error {
	if s.catalog.Reached(catalog.EditionIdentity) || c.Kind != catalog.MoveStudy && c.Kind != catalog.MergePatient {
		return nil
	}
	studies, _, err1 := s.changedBy(ctx, c)
	requests, err2 := s.erasuresOf(ctx, studies)
	if len(requests) > 0 {
		return fmt.Errorf("%w: the study is in the %s; withdraw that first with osteon erase withdraw", status.ErrConflict, requests[0])
	}
	return errors.Join(err1, err2)
}

func (s *Service) consequences(ctx context.Context, d *Decision, e CorrectionEffect) (*Consequences, error) {
	studies, doubted, err1 := s.changedBy(ctx, &d.Correction)
	studies = append(studies, d.others...)
	grants, err2 := s.cfg.Ring.Records().Grants(ctx, studies)
	requests, err3 := s.erasuresOf(ctx, studies)
	c := &Consequences{Studies: studies, Grants: append(grants, requests...), Warnings: d.warnings}
	if doubted > 0 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("%d of the patient's studies are in question, and stay as they came until that is answered.", doubted))
	}
	if d.Image {
		c.Warnings = append(c.Warnings, "The image gets a new UID and a series of its own. Measurements and key images that refer to it do not follow.")
	}
	if d.Kind == catalog.MoveSeries && d.Series == "" {
		labels, err := label.Of(ctx, s.catalog.Reader, d.Study)
		if err != nil {
			return nil, err
		}
		if len(labels) > 0 {
			c.Warnings = append(c.Warnings, "These labels do not follow into the other study: "+strings.Join(labels, ", ")+".")
		}
	}
	traits := func(p PatientSummary) catalog.Traits {
		return catalog.Traits{Name: p.Name, BirthDate: p.BirthDate, Sex: p.Sex}
	}
	if d.Kind == catalog.MergePatient {
		if two := catalog.RuleOf(s.catalog).Compare(traits(e.Patient), traits(*e.To)); two.Conflicts {
			c.Warnings = append(c.Warnings, "The two patients look like different people. "+two.Why())
		}
	}
	return c, errors.Join(err1, err2, err3)
}

// Knows reports whether a record, a correction or a stray instance names a patient. It checks no permission.
func (s *Service) Knows(ctx context.Context, key catalog.PatientKey) (bool, error) {
	if named, err := s.cfg.Ring.Records().Names(ctx, key); named || err != nil {
		return named, err
	}
	for item, err := range s.catalog.QC(ctx) {
		if item.Kind.OfStudy() { // these come last
			break
		}
		var in catalog.Shown
		if err == nil && item.Kind == catalog.QCPatient {
			in, err = s.catalog.Shown(ctx, item.Version)
		}
		if in.Whose.Patient == key || err != nil {
			return err == nil, err
		}
	}
	all, err := catalog.CorrectionsNaming(ctx, s.catalog.Reader, key)
	return len(all) > 0, err
}
