package curate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// AEs whose records ask for it (--notify rejection or studies) are sent rejection notes, so that they hide what is hidden here (IHE RAD, Imaging Object Change
// Management). What a person decides without a note gets one for that; what retention rules hide does not: every archive has its own.

// rejectionLoop sends them to those AEs that this node is to tell.
func (w *Worker) rejectionLoop(ctx context.Context) {
	w.cfg.Tasks.Serve(ctx, &notify.Subscription{Kind: queue.Rejection, Events: w.cfg.Tasks.StudyEvents(catalog.ChangeRejected), Wanted: w.wantsNotes, Send: w.sendNotes, Feed: notify.Feed{
		Notices: catalog.NoticeRejection, Task: "rejections",
		Contexts: []dul.ProposedContext{
			{ID: 1, AbstractSyntax: backlog.KeyObjectSelection, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}},
			{ID: 3, AbstractSyntax: backlog.KeyObjectSelection, TransferSyntaxes: []string{dicom.ImplicitVRLittleEndian}},
			{ID: 5, AbstractSyntax: dimse.StudyRootFind, TransferSyntaxes: []string{dicom.ImplicitVRLittleEndian}},
		},
	}})
}

// wantsNotes reports whether an AE gets the notes of a study. An AE that has asked only for studies
// gets none about a study outside its view, because a note names the patient.
func (w *Worker) wantsNotes(ctx context.Context, title string, e notify.Event) (bool, error) {
	s := w.cfg.Service
	if ae, _ := s.cfg.Guard.Directory().Lookup(title); ae.Notices&catalog.NoticeRejection != 0 {
		return true, nil
	}
	notes, err := s.catalog.RejectionNotes(ctx, e.Study)
	limits, limited := s.cfg.Guard.Limits(catalog.Principal{Kind: catalog.PrincipalAE, Name: title}, access.Retrieve)
	if len(notes) == 0 || !limited || err != nil {
		return len(notes) > 0, err
	}
	before, err := s.catalog.Restored(e.Study) // the view may have covered only the rejected images
	if err != nil {
		return false, err
	}
	defer before.Close()
	for _, l := range limits {
		if covered, err := before.Covers(ctx, e.Study, l.Keys); covered || err != nil {
			return covered, err
		}
	}
	return false, nil
}

// sendNotes sends an AE the notes by which instances of a study are rejected now, but for those that came from it.
func (w *Worker) sendNotes(ctx context.Context, client *dimse.Client, ae string, c notify.Event) error {
	s := w.cfg.Service
	notes, err := s.catalog.RejectionNotes(ctx, c.Study)
	if err != nil {
		return err
	}
	result := queue.Fail(queue.Gone, errors.New("the study has no rejection note for this AE"))
	if wanted, err := w.wantsNotes(ctx, ae, c); !wanted || err != nil { // the study may have left its view since
		return cmp.Or(err, result)
	}
	receiver, _ := s.cfg.Guard.Directory().Lookup(ae)
	mayName := func(catalog.PatientKey) bool { return true }
	if receiver.Notices&catalog.NoticeRejection == 0 && len(receiver.Views) > 0 {
		study, err := s.catalog.Study(ctx, c.Study)
		if err != nil && !status.IsNotFound(err) {
			return queue.Fail(queue.Refused, err)
		}
		mayName = func(key catalog.PatientKey) bool { return err == nil && key == study.PatientKey } // the view may not cover a former patient
	}
	for _, note := range notes {
		found, err := s.catalog.Locate(ctx, note.SOPInstanceUID)
		switch {
		case len(found) == 0 && (err == nil || status.IsNotFound(err)):
			if s.cfg.Now().Sub(c.At) < noteLag {
				return errors.New("a rejection note takes effect and is not in the catalog yet")
			}
			continue // it was lost with its holders, or deleted
		case err != nil:
			return err
		case found[0].Instance.CallingAE == ae || !mayName(found[0].Instance.PatientKey):
			continue
		}
		// A note that is refused for good must not keep the others back.
		if err := w.sendNote(ctx, client, ae, found[0]); err != nil && queue.VerdictOf(err) != queue.Final {
			return err
		} else if queue.VerdictOf(result) != queue.Final {
			result = err
		}
	}
	if result == nil && receiver.Notices&catalog.NoticeStudies != 0 {
		return w.checkHidden(ctx, client, c)
	}
	return result
}

// checkHidden asks a second archive for one rejected instance of each series of a study. An archive
// without IOCM stores a note like any other object, and goes on showing the images. One that
// refuses C-FIND cannot be checked. An image that was rejected for its quality may stay visible.
func (w *Worker) checkHidden(ctx context.Context, client *dimse.Client, c notify.Event) error {
	if !client.Accepts(dimse.StudyRootFind, "") {
		return nil
	}
	samples := map[string]catalog.Instance{}
	for l, err := range w.cfg.Service.catalog.Versions(ctx, c.Study, "") {
		if err != nil {
			return queue.Fail(queue.Refused, err)
		}
		if l.Rejected != 0 && l.Rejected != catalog.RejectedForQuality && l.Rejected != catalog.RejectedAsExpired {
			samples[l.Instance.SeriesInstanceUID] = l.Instance
		}
	}
	conn := remote.NewConn(func(context.Context) (*dimse.Client, error) { return client, nil }, dimse.StudyRootFind)
	for _, in := range samples {
		keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "IMAGE", dicom.StudyInstanceUID, in.StudyInstanceUID,
			dicom.SeriesInstanceUID, in.SeriesInstanceUID, dicom.SOPInstanceUID, in.SOPInstanceUID)
		isShown, failure := false, error(nil)
		for match, err := range conn.Find(ctx, keys) {
			isShown, failure = isShown || err == nil && match != nil && match.String(dicom.SOPInstanceUID) == in.SOPInstanceUID, err
		}
		switch {
		case isShown:
			return queue.OldCopy(c.Error, "C-FIND still shows a rejected image")
		case remote.IsRefusal(failure):
			return nil
		case failure != nil:
			return queue.Unchecked(c.Error)
		}
	}
	return nil
}

func (w *Worker) sendNote(ctx context.Context, client *dimse.Client, ae string, l catalog.Located) error {
	s := w.cfg.Service
	received := catalog.Shown{Located: l, StudyInstanceUID: l.Instance.StudyInstanceUID, Whose: catalog.Whose{Patient: l.Instance.PatientKey}}
	note, err := s.cfg.Finder.Addressee(ae).For(ctx, s.cfg.Source.Shown(received, true))
	if err != nil {
		return err
	}
	o, err := s.cfg.Source.Open(ctx, note)
	if err != nil {
		return err
	}
	defer o.Close()
	args := dimse.StoreArgs{SOPClass: note.SOPClassUID, SOPInstance: note.SOPInstanceUID, Syntax: note.TransferSyntaxUID, From: o}
	if !client.Accepts(args.SOPClass, args.Syntax) {
		if args.Syntax = dicom.ExplicitVRLittleEndian; !client.Accepts(args.SOPClass, args.Syntax) {
			args.Syntax = dicom.ImplicitVRLittleEndian
		}
		rewritten, err := transform.Rewrite(ctx, pixel.Codecs{}, o, note.TransferSyntaxUID, args.Syntax)
		if err != nil {
			return err
		}
		args.From = rewritten
	}
	rsp, err := client.Store(ctx, args)
	if err != nil {
		return err
	}
	return notify.Judge(dimse.NResponse{Status: rsp.Status, ErrorComment: rsp.ErrorComment})
}

// noteDecision makes rejection notes of what a person is about to reject, where AEs are told of rejections, and returns the commands that bring them
// into force; none where nobody is to be told.
func (s *Service) noteDecision(ctx context.Context, p catalog.Principal, what Removal, reason catalog.Reason) ([]catalog.Command, error) {
	if p.Kind == catalog.PrincipalSystem || reason == catalog.RejectedAsExpired || len(s.cfg.Guard.Directory().Notified(catalog.NoticeRejection)) == 0 {
		return nil, nil
	}
	r, done, err := s.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(what.Study))
	if err != nil {
		return nil, err
	}
	defer done()
	var named []catalog.Instance
	for shown, err := range r.Quality().Served(ctx, what.Study, what.Series) {
		if err != nil {
			return nil, err
		}
		if in := shown.Instance; len(what.Instances) == 0 || slices.Contains(what.Instances, in.SOPInstanceUID) {
			named = append(named, in)
		}
	}
	return s.putNotes(ctx, p, what.Study, reason, named)
}

// noteRestored tells the AEs that notes count no longer whose every rejection was ended: by a note that rejects them.
func (s *Service) noteRestored(ctx context.Context, p catalog.Principal, study string, before []catalog.Note) error {
	after, err := s.catalog.RejectionNotes(ctx, study)
	if err != nil {
		return err
	}
	var ended []catalog.Instance
	for _, note := range before {
		if note.Revokes || slices.ContainsFunc(after, func(n catalog.Note) bool { return n.SOPInstanceUID == note.SOPInstanceUID }) {
			continue
		}
		found, err := s.catalog.Locate(ctx, note.SOPInstanceUID)
		if err != nil && !status.IsNotFound(err) {
			return err
		}
		if len(found) > 0 {
			ended = append(ended, found[0].Instance)
		}
	}
	_, err = s.putNotes(ctx, p, study, catalog.RejectedForQuality, ended)
	return err
}

// putNotes stores notes that reject instances, noteReferences in each, and returns the commands that bring them into force; their holders do that too,
// a moment later.
func (s *Service) putNotes(ctx context.Context, p catalog.Principal, study string, reason catalog.Reason, named []catalog.Instance) (commands []catalog.Command, err error) {
	if len(named) == 0 {
		return nil, nil
	}
	about, err := s.cfg.Backlog.Study(ctx, backlog.AboutStudy(study))
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(named, noteReferences) {
		var uids [2]string
		for i := range uids {
			if uids[i], err = dicom.NewUID(s.cfg.Rand); err != nil {
				return nil, err
			}
		}
		note, err := newNote(about, uids, reason, part, s.cfg.Now())
		if err != nil {
			return nil, err
		}
		b, err := note.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			return nil, err
		}
		if _, err := s.cfg.Ingest.Put(ctx, ingest.PutRequest{
			Principal: p, SOPClassUID: backlog.KeyObjectSelection, SOPInstanceUID: uids[0], TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(b),
			OwnNote: true,
			Issuer:  about.PatientKey.Issuer,
		}); err != nil {
			return nil, fmt.Errorf("rejection note for other archives: %w", err)
		}
		for _, removal := range backlog.Noted(note) {
			commands = append(commands, catalog.Reject{Removal: removal, Reason: reason, Note: uids[0], NoteStudy: study})
		}
	}
	return commands, nil
}

// newNote builds a Key Object Selection document (PS3.3 §A.35.4, PS3.16 TID 2010) that rejects instances; uids are its own and that of its series.
func newNote(about *catalog.Study, uids [2]string, reason catalog.Reason, named []catalog.Instance, now time.Time) (*dicom.Dataset, error) {
	note := new(dicom.Dataset)
	for _, tag := range []dicom.Tag{ // of type 2: there, if empty
		dicom.StudyDate, dicom.StudyTime, dicom.AccessionNumber, dicom.ReferringPhysicianName, dicom.StudyID, dicom.PatientName, dicom.PatientID,
		dicom.PatientBirthDate, dicom.PatientSex, dicom.Manufacturer,
	} {
		note.SetStrings(tag)
	}
	for _, known := range [][]byte{about.PatientAttributes, about.StudyAttributes} {
		set, err := dicom.Decode(known, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			return nil, fmt.Errorf("%w: %w", status.ErrCorrupt, err)
		}
		for _, el := range set.Elements {
			note.Set(el)
		}
	}
	note.SetStrings(dicom.PatientID, about.PatientKey.ID) // the attributes of a moved study lack it
	code := func(value, meaning string) *dicom.Dataset {
		return dicom.ItemWith(dicom.CodeValue, value, dicom.CodingSchemeDesignator, "DCM", dicom.CodeMeaning, meaning)
	}
	for tag, value := range map[dicom.Tag]string{
		dicom.SpecificCharacterSet: "ISO_IR 192", dicom.SOPClassUID: backlog.KeyObjectSelection, dicom.SOPInstanceUID: uids[0], dicom.SeriesInstanceUID: uids[1],
		dicom.StudyInstanceUID: about.StudyInstanceUID, dicom.Modality: "KO", dicom.SeriesNumber: "1", dicom.InstanceNumber: "1",
		dicom.ContentDate: now.Format("20060102"), dicom.ContentTime: now.Format("150405"), dicom.ValueType: "CONTAINER", dicom.ContinuityOfContent: "SEPARATE",
	} {
		note.SetStrings(tag, value)
	}
	var content []*dicom.Dataset
	for i := range named {
		kind := "COMPOSITE"
		if in := &named[i]; in.PixelOffset > 0 && in.PixelOffset < in.Size {
			kind = "IMAGE"
		}
		item := dicom.ItemWith(dicom.RelationshipType, "CONTAINS", dicom.ValueType, kind)
		dicom.SetItems(item, dicom.ReferencedSOPSequence, reference(&named[i]))
		content = append(content, item)
	}
	dicom.SetItems(note, dicom.ReferencedPerformedProcedureStepSequence)
	dicom.SetItems(note, dicom.ConceptNameCodeSequence, code(reason.Rule().Code, reason.Rule().Meaning))
	dicom.SetItems(note, dicom.ContentTemplateSequence, dicom.ItemWith(dicom.MappingResource, "DCMR", dicom.TemplateIdentifier, "2010"))
	dicom.SetItems(note, dicom.CurrentRequestedProcedureEvidenceSequence, evidence(named)...)
	dicom.SetItems(note, dicom.ContentSequence, content...)
	return note, nil
}

// evidence lists instances by the study and series in which they were received, under which others know them.
func evidence(named []catalog.Instance) (studies []*dicom.Dataset) {
	places := map[string]*dicom.Dataset{}
	below := func(parent *dicom.Dataset, sequence, tag dicom.Tag, uid string) *dicom.Dataset {
		item, known := places[uid]
		if known {
			return item
		}
		item = dicom.ItemWith(tag, uid)
		if places[uid] = item; parent == nil {
			studies = append(studies, item)
		} else {
			dicom.AddItem(parent, sequence, item)
		}
		return item
	}
	for i := range named {
		in := &named[i]
		study := below(nil, 0, dicom.StudyInstanceUID, in.StudyInstanceUID)
		series := below(study, dicom.ReferencedSeriesSequence, dicom.SeriesInstanceUID, in.SeriesInstanceUID)
		dicom.AddItem(series, dicom.ReferencedSOPSequence, reference(in))
	}
	return studies
}

func reference(in *catalog.Instance) *dicom.Dataset {
	return dicom.ItemWith(dicom.ReferencedSOPClassUID, in.SOPClassUID, dicom.ReferencedSOPInstanceUID, in.SOPInstanceUID)
}

// ObeyNotes rejects what the notes of an identity.ForeignNote name in its study. Errors are those of Reject.
func ObeyNotes(ctx context.Context, s *Service, p catalog.Principal, d identity.Doubt) error {
	for _, uid := range d.Notes {
		versions, err := s.catalog.Locate(ctx, uid)
		var header *dicom.Dataset
		if err == nil && len(versions) > 0 {
			header, err = s.cfg.Source.Header(ctx, retrieve.NewInstance(versions[0]), dicom.Limits{})
		}
		if header == nil || err != nil {
			return fmt.Errorf("read the rejection note; if it is gone, reject the objects yourself and answer keep: %w", cmp.Or(err, status.ErrNotFound))
		}
		for _, named := range backlog.Noted(header) {
			if named.Study != d.Study {
				continue
			}
			if err := s.Reject(ctx, p, named, backlog.NoteReason(&versions[0].Instance).Rule().Code); err != nil {
				return err
			}
		}
	}
	return nil
}
