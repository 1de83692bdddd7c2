package curate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file finds the series that refer to moved images and stay behind. Such a series may describe
// another person than its patient, so it becomes a question, and links and discs leave it out.

// A finding says whether a series refers to moved images. The greatest one counts.
type finding uint8

const (
	refersToNone finding = iota
	unchecked
	refersToMoved
)

// A referrer is a series of identity.ReferringModalities.
type referrer struct {
	patient                       catalog.PatientKey
	study, series, modality, name string
}

// A referrerSearch reads the references of some series, within the limits of one search.
type referrerSearch struct {
	cfg *Config
	// judgeImage returns the finding for a reference from an instance to a SOP Instance UID.
	judgeImage func(ctx context.Context, from *retrieve.Instance, uid string) finding
	reads      int
}

// findReferrers notes in e the series that refer to the images of a move. It searches the study that
// the images leave, and the other studies of its patient under all linked IDs. Its warnings name only
// those that who may curate.
func findReferrers(ctx context.Context, cfg *Config, who catalog.Principal, d *Decision, e *CorrectionEffect) error {
	if d.Kind != catalog.MoveSeries && d.Kind != catalog.MoveStudy || e.Studies == 0 {
		return nil
	}
	moved := map[string]finding{}
	r := &referrerSearch{cfg: cfg, judgeImage: func(_ context.Context, _ *retrieve.Instance, uid string) finding { return moved[uid] }}
	patient := catalog.PatientKey{ID: e.Patient.ID, Issuer: e.Patient.Issuer}
	person, err := r.idsOf(ctx, patient)
	if err != nil {
		return err
	}
	candidates, err := r.candidates(ctx, d, person)
	if len(candidates) == 0 || err != nil {
		return err
	}
	for _, study := range append([]string{d.Study}, d.others...) {
		err := r.each(ctx, study, d.Series, func(in *retrieve.Instance) bool {
			if d.Instance == "" || d.Instance == in.SOPInstanceUID {
				moved[in.SOPInstanceUID] = refersToMoved
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	staysTheirs := e.To != nil && slices.Contains(person, catalog.PatientKey{ID: e.To.ID, Issuer: e.To.Issuer})
	reach := cfg.Finder.Reach(who, access.Curate)
	reading, cancel := context.WithTimeout(ctx, referrersTimeout)
	defer cancel()
	for _, c := range candidates {
		found := r.judge(reading, c)
		if found == refersToNone {
			continue
		}
		if !staysTheirs {
			e.referrers = append(e.referrers, c)
		}
		if covered, err := reach.Covers(ctx, c.study); err != nil {
			return err
		} else if covered {
			e.Consequences.Warnings = append(e.Consequences.Warnings, c.warning(d, found, staysTheirs))
		}
	}
	return ctx.Err()
}

// askAboutReferrers raises the questions of a move that has been made.
func askAboutReferrers(ctx context.Context, cfg *Config, e CorrectionEffect) error {
	if cfg.Identities == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveCopyTimeout) // the caller may have left
	defer cancel()
	for _, c := range e.referrers {
		if err := cfg.Identities.AskAboutReferrer(ctx, c.patient, c.study, c.series, true); err != nil {
			return fmt.Errorf("the move is made, but links may still show the series %s, which refers to its images; move or reject it: %w", c.series, err)
		}
	}
	return nil
}

// idsOf returns a patient and those who are linked to it. Studies without an ID belong to different people.
func (r *referrerSearch) idsOf(ctx context.Context, patient catalog.PatientKey) ([]catalog.PatientKey, error) {
	switch {
	case patient.ID == "":
		return nil, nil
	case r.cfg.Identities == nil:
		return []catalog.PatientKey{patient}, nil
	}
	return r.cfg.Identities.Linked(ctx, patient)
}

// candidates returns the series that stay with the person, first those of the study that is left.
func (r *referrerSearch) candidates(ctx context.Context, move *Decision, person []catalog.PatientKey) (list []referrer, err error) {
	var studies []string
	if move.Series != "" { // a whole study takes its own series along
		studies = []string{move.Study}
	}
	for _, patient := range person {
		all, err := r.cfg.Catalog.PatientStudies(ctx, patient)
		if err != nil {
			return nil, err
		}
		for _, study := range all {
			if uid := study.StudyInstanceUID; uid != move.Study && uid != move.ToUID && !slices.Contains(move.others, uid) {
				studies = append(studies, uid)
			}
		}
	}
	for _, study := range studies {
		more, err := r.referrersIn(ctx, study)
		if err != nil {
			return nil, decisionError(err)
		}
		list = append(list, slices.DeleteFunc(more, func(c referrer) bool { return c.series == move.Series })...)
	}
	return list, nil
}

func (r *referrerSearch) referrersIn(ctx context.Context, study string) (list []referrer, _ error) {
	q := &catalog.Query{Level: catalog.LevelSeries, Keys: []catalog.Key{
		{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{study}},
	}}
	for m, err := range r.cfg.Catalog.Search(ctx, r.cfg.Ring.AsSystem(), q) {
		if err != nil {
			return nil, err
		}
		if modality := m.Attributes.String(dicom.Modality); slices.Contains(identity.ReferringModalities, modality) {
			list = append(list, referrer{m.PatientKey, study, m.SeriesInstanceUID, modality, m.Attributes.String(dicom.SeriesDescription)})
		}
	}
	return list, nil
}

func (r *referrerSearch) each(ctx context.Context, study, series string, visit func(*retrieve.Instance) bool) error {
	var selection query.Selection
	if series != "" {
		selection.SeriesInstanceUIDs = []string{series}
	}
	_, err := r.cfg.Finder.EachOfStudy(ctx, r.cfg.Ring.AsSystem(), selection, study, visit)
	return err
}

// judge returns the finding for a series. An unreadable report gives no error, because it must not
// keep images with the wrong patient.
func (r *referrerSearch) judge(ctx context.Context, c referrer) (found finding) {
	err := r.each(ctx, c.study, c.series, func(in *retrieve.Instance) bool {
		if r.reads++; r.reads > referrersReadMax {
			found = unchecked
			return false
		}
		header, err := r.cfg.Source.Header(ctx, in, dicom.Limits{})
		if err != nil {
			found = unchecked
			return false
		}
		found = max(found, r.judgeSet(ctx, in, header))
		return found != refersToMoved
	})
	if err != nil {
		return max(found, unchecked)
	}
	return found
}

// judgeSet searches set, whose depth the parser has limited.
func (r *referrerSearch) judgeSet(ctx context.Context, in *retrieve.Instance, set *dicom.Dataset) (found finding) {
	if uid := set.String(dicom.ReferencedSOPInstanceUID); uid != "" {
		found = r.judgeImage(ctx, in, uid)
	}
	for _, el := range set.Elements {
		if slices.Contains(otherReferences, el.Tag) {
			continue
		}
		for _, item := range el.Items {
			found = max(found, r.judgeSet(ctx, in, item))
		}
	}
	return found
}

// otherReferences name studies, steps, earlier reports and former values, and no image.
var otherReferences = []dicom.Tag{
	dicom.ReferencedStudySequence, dicom.ReferencedPerformedProcedureStepSequence, dicom.ReferencedPatientSequence,
	dicom.PredecessorDocumentsSequence, dicom.OriginalAttributesSequence,
}

func (c referrer) warning(move *Decision, found finding, staysTheirs bool) string {
	relation, place, next := "refers to", "its study", "Open it, and move or reject it if it is wrong there."
	if found == unchecked {
		relation = "could not be checked for references to"
	}
	if c.study != move.Study {
		place = "the patient's study " + c.study
	}
	if !staysTheirs {
		next = "Links and discs leave it out until its question in quality control is answered."
	}
	return fmt.Sprintf("The %s series %q (%s) %s images of this move. It stays in %s. %s",
		c.modality, cmp.Or(c.name, "unnamed"), c.series, relation, place, next)
}

// Referrers keeps the questions about such series true after a move. The Service needs Identities.
// Its methods check no permission.
type Referrers struct{ Service *Service }

// search returns a search for references to images that are another patient's now. hasMoves says that a move names
// the study of the referring series.
func (rs Referrers) search(hasMoves bool) *referrerSearch {
	cfg := &rs.Service.cfg
	r := &referrerSearch{cfg: cfg}
	r.judgeImage = func(ctx context.Context, from *retrieve.Instance, uid string) finding {
		image, err := cfg.Catalog.ServedAs(ctx, uid)
		if status.IsNotFound(err) {
			image, err = movedCopyOf(ctx, cfg.Catalog, uid)
		}
		own, change := from.Whose(), cmp.Or(image.Amendment, &catalog.Amendment{})
		switch {
		case err != nil: // the image may have been moved, and then deleted
			return unchecked
		case image.Whose.Patient == own.Patient && (own.Patient.ID != "" || image.StudyInstanceUID == from.ShownIn()):
			return refersToNone
		}
		person, err := r.idsOf(ctx, own.Patient)
		switch {
		case slices.Contains(person, image.Whose.Patient):
			return refersToNone
		case !hasMoves && err == nil && !wasOf(ctx, cfg.Catalog, image, append(person, own.Patient)):
			return unchecked
		case change.NewStudy, hasMoves && (image.Amendment != nil || own.Refiled):
			return refersToMoved
		}
		// A merge gives a new patient too, but the same person.
		if named, err := cfg.Catalog.Survivor(ctx, image.Instance.PatientKey); err == nil && change.NewPatient && !change.IsSamePerson && named != image.Whose.Patient {
			return refersToMoved
		}
		return unchecked
	}
	return r
}

// wasOf reports whether an image came under one of a person's IDs, or was in a study that a move gave to one.
// After an error it reports true.
func wasOf(ctx context.Context, c *catalog.Catalog, image catalog.Shown, person []catalog.PatientKey) bool {
	stored := image.Instance.StudyInstanceUID
	study, err1 := c.Study(ctx, stored)
	made, err2 := catalog.CorrectionsNaming(ctx, c.Reader, catalog.PatientKey{}, stored)
	if err1 != nil && !status.IsNotFound(err1) || err2 != nil {
		return true
	}
	former := []catalog.PatientKey{image.Instance.PatientKey}
	if err1 == nil {
		former = append(former, study.PatientKey)
	}
	for _, m := range made {
		if m.Kind == catalog.MoveStudy || m.Kind == catalog.MoveSeries && m.Series == image.Instance.SeriesInstanceUID {
			former = append(former, m.To)
		}
	}
	return slices.ContainsFunc(former, func(key catalog.PatientKey) bool {
		key, err := c.Survivor(ctx, key)
		return err != nil || slices.ContainsFunc(person, func(id catalog.PatientKey) bool { return catalog.SameID(key, id) })
	})
}

// movedCopyOf returns the copy that the move of a single image shows in its place. Error: ErrNotFound.
func movedCopyOf(ctx context.Context, c *catalog.Catalog, uid string) (catalog.Shown, error) {
	versions, err := c.Quality().Locate(ctx, uid)
	for _, l := range versions {
		made, failed := catalog.CorrectionsNaming(ctx, c.Reader, catalog.PatientKey{}, l.Instance.StudyInstanceUID)
		err = cmp.Or(err, failed)
		if i := slices.IndexFunc(made, func(m *catalog.CorrectionRecord) bool {
			return m.Image && !m.Undone() && m.Version == l.Instance.Version
		}); i >= 0 {
			for image, err := range c.Served(ctx, made[i].ToUID, made[i].Series) {
				return image, err
			}
		}
	}
	return catalog.Shown{}, cmp.Or(err, status.ErrNotFound)
}

// Review asks about the series of a study that refer to images which a move has made another
// patient's. It finds those that arrive after the move, or that an undo brings back. If no move names the
// study, it reads only the series that have arrived.
func (rs Referrers) Review(ctx context.Context, study string, arrived []string) error {
	if study == "" {
		return nil
	}
	made, err := catalog.CorrectionsNaming(ctx, rs.Service.catalog.Reader, catalog.PatientKey{}, study)
	hasMoves := slices.ContainsFunc(made, func(c *catalog.CorrectionRecord) bool {
		return c.Kind == catalog.MoveSeries || c.Kind == catalog.MoveStudy
	})
	if !hasMoves && (len(arrived) == 0 || !rs.mayHaveMoves(ctx)) || err != nil {
		return err
	}
	r := rs.search(hasMoves)
	list, err := r.referrersIn(ctx, study)
	reading, cancel := context.WithTimeout(ctx, referrersTimeout)
	defer cancel()
	for _, c := range list {
		if (hasMoves || slices.Contains(arrived, c.series)) && r.judge(reading, c) == refersToMoved {
			err = cmp.Or(err, r.cfg.Identities.AskAboutReferrer(ctx, c.patient, c.study, c.series, false))
		}
	}
	return err
}

// mayHaveMoves reports false if no move in force can have given images to another person. Each call goes on
// where the last one has stopped.
func (rs Referrers) mayHaveMoves(ctx context.Context) bool {
	sought, n := &rs.Service.sought, 0
	from := cmp.Or(sought.Load(), &catalog.CorrectionRecord{})
	if now, err := rs.Service.catalog.Correction(ctx, from.ID); err != nil || now.Number != from.Number { // as after a rewind
		from = &catalog.CorrectionRecord{}
	}
	for c, err := range catalog.CorrectionsIn(ctx, rs.Service.catalog.Reader, catalog.CorrectionRange{First: from.Number}) {
		if err != nil {
			return true
		}
		sought.Store(c)
		if n++; n > movesSoughtAtOnce || !c.Undone() && (c.Kind == catalog.MoveSeries || c.Kind == catalog.MoveStudy && !c.IsAutomatic()) {
			return true
		}
	}
	return false
}

// StillAsks reports whether an open question is about a series that may refer to another patient's images.
func (rs Referrers) StillAsks(ctx context.Context, open identity.Doubt) (bool, error) {
	if open.Study == "" {
		return false, nil
	}
	r := rs.search(true)
	list, err := r.referrersIn(ctx, open.Study)
	reading, cancel := context.WithTimeout(ctx, referrersTimeout)
	defer cancel()
	return slices.ContainsFunc(list, func(c referrer) bool {
		return r.cfg.Identities.ReferrerID(c.series) == open.ID && r.judge(reading, c) != refersToNone
	}), err
}
