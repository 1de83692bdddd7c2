package exchange

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// This file finds out whether an AE keeps its old copy of a corrected study. Many archives answer a
// second C-STORE with success and drop the object, so the AE is asked by C-FIND if it allows that.

// ErrKept means that an AE answered every C-STORE, but some with 0111 (duplicate) or B000. Osteon
// answers B000 if it goes on serving an earlier version.
var ErrKept = errors.New("it answered that it keeps its earlier copy")

// The attributes that are compared with the AE's. An AE must return the first three (PS3.4
// Table C.6-5), so an empty value of those is a difference too.
var (
	studyValues = []dicom.Tag{
		dicom.PatientID, dicom.PatientName, dicom.AccessionNumber, dicom.PatientBirthDate, dicom.PatientSex,
		dicom.StudyDate, dicom.StudyID, dicom.StudyDescription, dicom.ReferringPhysicianName,
	}
	seriesValues = []dicom.Tag{dicom.Modality, dicom.SeriesDescription, dicom.BodyPartExamined, dicom.Laterality}
)

// An outcome is what an attempt knows of the AE's copy before it asks.
type outcome struct {
	// shown is the study, and all is the part of it that the AE gets.
	shown, all []*retrieve.Instance
	// wasNoted is set if the ring has noted an earlier delivery.
	wasNoted bool
	// hasSent is set if this attempt has sent instances, and isKept if that ended with ErrKept.
	hasSent, isKept bool
}

// checkCopy returns a failure if the AE has an outdated copy of the study.
func (s *Deliverer) checkCopy(ctx context.Context, d *Delivery, o outcome) error {
	if d.attempt == nil {
		return nil
	}
	why, err := s.whyOutdated(ctx, d, o)
	if why == "" || err != nil {
		return err
	}
	return queue.OldCopy(d.attempt.Entry.Error, why)
}

func (s *Deliverer) whyOutdated(ctx context.Context, d *Delivery, o outcome) (why string, err error) {
	isOrigin := func(in *retrieve.Instance) bool { return in.Located().Instance.CallingAE == d.AE }
	mayHave := o.wasNoted || d.attempt.Entry.Turn > 1 || slices.ContainsFunc(o.shown, func(in *retrieve.Instance) bool {
		return isOrigin(in) || in.Located().Instance.StudyInstanceUID != d.Study // it may have gone with its former study
	})
	if !mayHave {
		study, err := s.cfg.Catalog.Study(ctx, d.Study)
		if err != nil || s.cfg.Now().Sub(study.First) < deliveredKept { // else its note has expired
			return "", nil // deliver reports a study that cannot be read
		}
	}
	isCorrected, isReplaced, err := s.revisions(ctx, d.Study, o.shown)
	if !isCorrected && (!isReplaced || len(o.all) == 0) || err != nil { // the AE may have sent the later version
		return "", refusedBy(err)
	}
	if o.isKept && isReplaced { // C-FIND cannot tell two versions of an image apart
		return ErrKept.Error(), nil
	}
	switch why, err := s.ask(ctx, d, o); {
	case err == nil:
		return why, nil
	case ctx.Err() != nil, errors.Is(err, errNoAnswer) && !o.hasSent:
		return "", err
	case o.isKept:
		return ErrKept.Error(), nil
	case slices.ContainsFunc(o.shown, func(in *retrieve.Instance) bool { return isOrigin(in) && in.Whose().Refiled }):
		return "it sent the study under another patient, and nothing is sent back to it", nil
	case o.wasNoted && len(o.all) == 0 && slices.ContainsFunc(o.shown, func(in *retrieve.Instance) bool { return !isOrigin(in) }):
		return "the study has left its view, so it is not sent again", nil
	}
	return "", nil
}

// refusedBy keeps a fault of this ring from counting against the AE.
func refusedBy(err error) error {
	if err == nil {
		return nil
	}
	return queue.Fail(queue.Refused, err)
}

// revisions reports whether a study was corrected, and whether it has two versions of an instance.
func (s *Deliverer) revisions(ctx context.Context, study string, shown []*retrieve.Instance) (isCorrected, isReplaced bool, err error) {
	seen := map[string]bool{}
	for l, err := range s.cfg.Catalog.Versions(ctx, study, "") {
		if err != nil {
			return false, false, err
		}
		isReplaced = isReplaced || seen[l.Instance.SOPInstanceUID]
		seen[l.Instance.SOPInstanceUID] = true
	}
	isCorrected, err = catalog.HasChange(ctx, s.cfg.Catalog.Reader, study, catalog.ChangeCorrected)
	return isCorrected || slices.ContainsFunc(shown, func(in *retrieve.Instance) bool { return in.Revision() != in.Digest }), isReplaced, err
}

var errNoAnswer = errors.New("the AE cannot be asked for its copy of a corrected study")

// ask compares the AE's copy of a study with the ring's. It returns the first difference, without
// values. After an error nothing is known.
func (s *Deliverer) ask(ctx context.Context, d *Delivery, o outcome) (why string, err error) {
	if len(o.shown) > 0 {
		if ruled, err := query.RulerOf(s.cfg.Queries, d.AE).For(ctx, o.shown[0]); err != nil || ruled != o.shown[0] {
			return "", cmp.Or(err, errors.New("a rule gives the AE other values than the ring has"))
		}
	}
	conn := remote.NewConn(func(ctx context.Context) (*dimse.Client, error) {
		return s.cfg.Call(ctx, notify.Call{Title: d.AE, Contexts: []dul.ProposedContext{
			{ID: 1, AbstractSyntax: dimse.StudyRootFind, TransferSyntaxes: plainSyntaxes},
			{ID: 3, AbstractSyntax: dimse.VerificationClass, TransferSyntaxes: plainSyntaxes}, // so that it need not reject the association
		}})
	}, dimse.StudyRootFind)
	defer conn.Close(ctx)
	if _, err := conn.Client(ctx); errors.As(err, new(*dul.Rejection)) {
		return "", err
	} else if err != nil {
		return "", fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	found := map[string]bool{}
	for _, level := range []catalog.Level{catalog.LevelStudy, catalog.LevelSeries} {
		if why, err = s.askLevel(ctx, conn, d, level, found); why != "" || err != nil {
			return why, err
		}
	}
	lacksSeries := slices.ContainsFunc(o.all, func(in *retrieve.Instance) bool { return !found[in.SeriesInstanceUID] })
	if o.isKept && lacksSeries && (!found[d.Study] || len(found) > 1) { // some AEs list no series
		return ErrKept.Error(), nil
	}
	return "", nil
}

// askLevel compares the AE's matches of one level with the ring's, and adds their UIDs to found.
func (s *Deliverer) askLevel(ctx context.Context, conn *remote.Conn, d *Delivery, level catalog.Level, found map[string]bool) (why string, err error) {
	name, unique, values := "STUDY", dicom.StudyInstanceUID, studyValues
	if level == catalog.LevelSeries {
		name, unique, values = "SERIES", dicom.SeriesInstanceUID, seriesValues
	}
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, name)
	for _, tag := range append([]dicom.Tag{unique}, values...) {
		keys.SetStrings(tag)
	}
	keys.SetStrings(dicom.StudyInstanceUID, d.Study)
	for theirs, err := range conn.Find(ctx, keys) {
		if err != nil {
			return "", err
		}
		uid := theirs.String(unique)
		if why != "" || !dicom.UsableUID(uid) || strings.ContainsAny(uid, "*?") || cmp.Or(theirs.String(dicom.StudyInstanceUID), d.Study) != d.Study {
			continue
		}
		found[uid] = true
		ours := &catalog.Query{Level: level, Relational: true, Keys: []catalog.Key{{Tag: unique, VR: dicom.UI, Values: []string{uid}}}}
		if why, err = s.compare(ctx, d, ours, theirs, values); err != nil {
			return "", err
		}
	}
	return why, nil
}

// compare returns how one of the AE's matches differs from the ring's match of a query.
func (s *Deliverer) compare(ctx context.Context, d *Delivery, q *catalog.Query, theirs *dicom.Dataset, values []dicom.Tag) (why string, err error) {
	plain := func(set *dicom.Dataset, tag dicom.Tag) string {
		text, _, _ := strings.Cut(set.String(tag), "=") // some archives keep one script of a name
		return strings.ToUpper(strings.TrimRight(text, "^ "))
	}
	for ours, err := range s.cfg.Catalog.Search(ctx, s.cfg.Ring.AsSystem(), q) {
		if err != nil {
			return "", err
		}
		if ours.StudyInstanceUID != d.Study {
			why = "it still has a series that was moved to another study"
			continue
		}
		if plain(theirs, dicom.PatientID) != plain(ours.Attributes, dicom.PatientID) {
			if _, err := s.cfg.Finder.Addressee(d.AE).Rename(ctx, ours); err != nil {
				return "", err
			}
		}
		for _, tag := range values {
			isStated := plain(theirs, tag) != "" || theirs.Get(tag) != nil && slices.Contains(studyValues[:3], tag)
			if isStated && plain(theirs, tag) != plain(ours.Attributes, tag) {
				return "C-FIND shows another " + tag.Keyword(), nil
			}
		}
		return "", nil
	}
	return why, nil
}
