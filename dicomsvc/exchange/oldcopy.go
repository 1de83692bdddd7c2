package exchange

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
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
	"osteon/dicomsvc/status"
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
	// isHeld is set if the AE is known to have had the study before this attempt.
	isHeld bool
	// withheld and web are those of a Copy.
	withheld string
	web      remote.Finder
	// strays are the queries for the images that have left the study one by one.
	strays []*dicom.Dataset
}

// A Copy is what a route knows of a receiver's copy of a study, after a correction.
type Copy struct {
	Entry queue.Entry
	// Instances are those that the route selects.
	Instances []*retrieve.Instance
	// HasSent is set if this attempt has sent instances, and IsKept if an answer was 0111 or B000.
	HasSent, IsKept bool
	// Withheld says why the corrected instances are not sent, if that is so.
	Withheld string
	// Web is the receiver, if that is a DICOMweb server.
	Web remote.Finder
}

// CheckCopy returns a failure if the receiver of a route has an outdated copy of the study.
func (s *Deliverer) CheckCopy(ctx context.Context, c Copy) error {
	shown, err := s.shown(ctx, c.Entry.Study)
	if err != nil {
		return refusedBy(err)
	}
	d := &Delivery{AE: c.Entry.To, Study: c.Entry.Study, attempt: &queue.Attempt{Entry: c.Entry}}
	return s.checkCopy(ctx, d, outcome{shown: shown, all: c.Instances, hasSent: c.HasSent, isKept: c.IsKept, isHeld: true, withheld: c.Withheld, web: c.Web})
}

// SeriesOf returns the series that the receiver of a route lists for the study. It returns none of a
// receiver that does not answer, and CheckCopy then reports that.
func (s *Deliverer) SeriesOf(ctx context.Context, c Copy) map[string]bool {
	if c.Web == nil {
		conn := s.findConn(c.Entry.To)
		defer conn.Close(ctx)
		c.Web = conn
	}
	listed := map[string]bool{}
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "SERIES", dicom.StudyInstanceUID, c.Entry.Study, dicom.SeriesInstanceUID, "")
	for match, err := range c.Web.Find(ctx, keys) {
		if err != nil {
			return nil
		}
		listed[match.String(dicom.SeriesInstanceUID)] = true
	}
	return listed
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
	e := &d.attempt.Entry
	// Without a new correction, the AE has followed the earlier ones, or a curator has dealt with them.
	isDue := e.Corrected || !s.queue.FollowsChanges() || queue.IsOldCopy(e.Error)
	mayHave := o.isHeld || o.wasNoted || e.Round > 1 && e.Turn > 1 || !s.isRecent(ctx, d.Study)
	cameOtherwise := !o.wasNoted && slices.ContainsFunc(o.shown, func(in *retrieve.Instance) bool {
		return isOrigin(in) || in.Located().Instance.StudyInstanceUID != d.Study // it may have gone with its former study
	})
	if (!isDue || !mayHave) && !cameOtherwise {
		return "", nil
	}
	isCorrected, isReplaced, err := s.revisions(ctx, d.Study, o.shown)
	if !isCorrected && (!isReplaced || len(o.all) == 0) || err != nil { // the AE may have sent the later version
		return "", refusedBy(err)
	}
	if o.isKept && isReplaced { // C-FIND cannot tell two versions of an image apart
		return ErrKept.Error(), nil
	}
	if o.strays, err = s.strays(ctx, d.Study, o.shown); err != nil {
		return "", refusedBy(err)
	}
	switch why, err := s.ask(ctx, d, o); {
	case err == nil:
		return why, nil
	case ctx.Err() != nil, errors.Is(err, errNoAnswer) && !o.hasSent:
		return "", err
	case o.web == nil && !errors.Is(err, errRuled) && !remote.IsRefusal(err) && !errors.Is(err, remote.ErrPart):
		return "", queue.Unchecked(e.Error)
	case o.isKept:
		return ErrKept.Error(), nil
	case len(o.strays) > 0:
		return "it may still have " + strayImage, nil
	case o.withheld != "":
		return o.withheld + ", so it is not sent again", nil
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

var (
	errNoAnswer = errors.New("the AE cannot be asked for its copy of a corrected study")
	errRuled    = errors.New("a rule gives the AE other values than the ring has")
)

func (s *Deliverer) findConn(ae string) *remote.Conn {
	return remote.NewConn(func(ctx context.Context) (*dimse.Client, error) {
		return s.cfg.Call(ctx, notify.Call{Title: ae, Contexts: []dul.ProposedContext{
			{ID: 1, AbstractSyntax: dimse.StudyRootFind, TransferSyntaxes: plainSyntaxes},
			{ID: 3, AbstractSyntax: dimse.VerificationClass, TransferSyntaxes: plainSyntaxes}, // so that it need not reject the association
		}})
	}, dimse.StudyRootFind)
}

// ask compares the AE's copy of a study with the ring's. It returns the first difference, without
// values. After an error nothing is known.
func (s *Deliverer) ask(ctx context.Context, d *Delivery, o outcome) (why string, err error) {
	if len(o.shown) > 0 {
		if ruled, err := query.RulerOf(s.cfg.Queries, d.AE).For(ctx, o.shown[0]); err != nil || ruled != o.shown[0] {
			return "", errRuled
		}
	}
	changed, err := s.changedTags(ctx, d.Study, o.shown)
	if err != nil {
		return "", err
	}
	finder := o.web
	if finder == nil {
		conn := s.findConn(d.AE)
		defer conn.Close(ctx)
		if _, err := conn.Client(ctx); remote.IsRefusal(err) {
			return "", err
		} else if err != nil {
			return "", fmt.Errorf("%w: %w", errNoAnswer, err)
		}
		finder = conn
	}
	found := map[string]bool{}
	for _, level := range []catalog.Level{catalog.LevelStudy, catalog.LevelSeries} {
		if why, err = s.askLevel(ctx, finder, d, level, changed, found); why != "" || err != nil {
			return why, err
		}
	}
	for _, keys := range o.strays {
		for match, err := range finder.Find(ctx, keys) {
			if err != nil {
				return "", err
			} else if uid := match.String(dicom.SOPInstanceUID); uid == cmp.Or(keys.String(dicom.SOPInstanceUID), uid) {
				why = "it still has " + strayImage
			}
		}
	}
	if why != "" {
		return why, nil
	}
	lacksSeries := slices.ContainsFunc(o.all, func(in *retrieve.Instance) bool { return !found[in.SeriesInstanceUID] })
	if o.isKept && lacksSeries && (!found[d.Study] || len(found) > 1) { // some AEs list no series
		return ErrKept.Error(), nil
	}
	return "", nil
}

const strayImage = "an image that was moved to another study"

// strays returns a query for the original of each image that was moved out of a study, and for the copy
// of each whose move into it was undone. No rejection note names them.
func (s *Deliverer) strays(ctx context.Context, study string, shown []*retrieve.Instance) (queries []*dicom.Dataset, _ error) {
	made, err := catalog.CorrectionsNaming(ctx, s.cfg.Catalog.Reader, catalog.PatientKey{}, study)
	for _, c := range made {
		if !c.Image {
			continue
		}
		series, uid := c.Series, ""
		if !c.Undone() && c.Study == study {
			original, err := s.cfg.Catalog.Find(ctx, c.Version)
			if status.IsNotFound(err) {
				continue
			} else if err != nil {
				return nil, err
			}
			series, uid = original.Instance.SeriesInstanceUID, original.Instance.SOPInstanceUID
		} else if !c.Undone() || c.ToUID != study || slices.ContainsFunc(shown, func(in *retrieve.Instance) bool { return in.SeriesInstanceUID == series }) {
			continue
		}
		queries = append(queries, dicom.ItemWith(dicom.QueryRetrieveLevel, "IMAGE", dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, series, dicom.SOPInstanceUID, uid))
	}
	return queries, err
}

// askLevel compares the AE's matches of one level with the ring's, and adds their UIDs to found.
func (s *Deliverer) askLevel(ctx context.Context, conn remote.Finder, d *Delivery, level catalog.Level, changed []dicom.Tag, found map[string]bool) (why string, err error) {
	name, unique, values := "STUDY", dicom.StudyInstanceUID, studyValues
	if level == catalog.LevelSeries {
		name, unique, values = "SERIES", dicom.SeriesInstanceUID, seriesValues
	}
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, name)
	for _, tag := range append([]dicom.Tag{unique}, values...) {
		keys.SetStrings(tag)
	}
	keys.SetStrings(dicom.StudyInstanceUID, d.Study)
	values = slices.DeleteFunc(slices.Clone(values), func(tag dicom.Tag) bool { return !slices.Contains(changed, tag) })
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
			if isStated && !isSameValue(tag, plain(theirs, tag), plain(ours.Attributes, tag)) {
				return "C-FIND shows another " + tag.Keyword(), nil
			}
		}
		return "", nil
	}
	return why, nil
}

// changedTags returns the attributes that may have changed since a study arrived. In any other, a
// difference is the AE's own doing: many archives take values from their own information systems.
func (s *Deliverer) changedTags(ctx context.Context, uid string, shown []*retrieve.Instance) (tags []dicom.Tag, _ error) {
	all := slices.Concat(studyValues, seriesValues)
	isMoved := func(in *retrieve.Instance) bool { return in.Located().Instance.StudyInstanceUID != uid }
	study, err := s.cfg.Catalog.Study(ctx, uid)
	if status.IsNotFound(err) || err == nil && (study.Versions != study.Instances || slices.ContainsFunc(shown, isMoved)) {
		return all, nil
	} else if err != nil {
		return nil, err
	}
	made, err := catalog.CorrectionsNaming(ctx, s.cfg.Catalog.Reader, study.PatientKey, uid)
	for _, c := range made {
		switch c.Kind {
		case catalog.CorrectPatient, catalog.CorrectStudy, catalog.CorrectSeries:
			for _, b := range [][]byte{c.PatientAttributes, c.Attributes} {
				set, err := dicom.Decode(b, dicom.ExplicitVRLittleEndian, dicom.Limits{})
				if err != nil {
					return nil, err
				}
				for _, el := range set.Elements {
					tags = append(tags, el.Tag)
				}
			}
		case catalog.MergePatient, catalog.MoveStudy:
			tags = append(tags, dicom.PatientID, dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex)
		default:
			return all, nil
		}
	}
	if len(made) == 0 { // an answer about one image names no study
		return all, err
	}
	return tags, err
}

// isSameValue allows for the notations of archives: in dates, in names, and for letters that an
// archive's character set lacks. Both values are in upper case.
func isSameValue(tag dicom.Tag, theirs, ours string) bool {
	switch dicom.VROf(tag) {
	case dicom.DA:
		theirs, ours = dateMarks.Replace(theirs), dateMarks.Replace(ours)
	case dicom.PN:
		theirs, ours = nameMarks.ReplaceAllString(theirs, " "), nameMarks.ReplaceAllString(ours, " ")
	}
	if strings.ContainsAny(theirs, "?\uFFFD") {
		theirs, ours = lostLetters.ReplaceAllString(theirs, "?"), lostLetters.ReplaceAllString(ours, "?")
	}
	return theirs == ours
}

var (
	dateMarks   = strings.NewReplacer(".", "", "-", "")
	nameMarks   = regexp.MustCompile(`[\^, ]+`)
	lostLetters = regexp.MustCompile(`[?[:^ascii:]]+`)
)
