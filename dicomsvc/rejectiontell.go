package dicomsvc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/pixel"
	"osteon/raft/catalog"
)

// AEs whose records ask for it (--notify rejection) are sent rejection notes, so that they hide what is hidden here (IHE RAD, Imaging Object Change
// Management). What a person decides without a note gets one for that; what retention rules hide does not: every archive has its own.

// rejectionLoop sends them to those AEs that this node is to tell.
func (a *Archive) rejectionLoop(ctx context.Context) {
	a.tasks.Follow(ctx, &notify.Feed{
		Notices: NoticeRejection, Task: "rejections", Page: a.tasks.Studies(catalog.ChangeRejected, a.sendNotes),
		Contexts: []dul.ProposedContext{
			{ID: 1, AbstractSyntax: keyObjectSelection, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}},
			{ID: 3, AbstractSyntax: keyObjectSelection, TransferSyntaxes: []string{dicom.ImplicitVRLittleEndian}},
		},
	})
}

// sendNotes sends an AE the notes by which instances of a study are rejected now, but for those that came from it.
func (a *Archive) sendNotes(ctx context.Context, client *dimse.Client, ae string, c ChangeEntry) error {
	notes, err := a.catalog.RejectionNotes(ctx, c.StudyInstanceUID)
	if err != nil {
		return err
	}
	for _, note := range notes {
		found, err := a.catalog.Locate(ctx, note.SOPInstanceUID)
		switch {
		case len(found) == 0 && (err == nil || isNotFound(err)):
			if a.cfg.Now().Sub(c.At) < noteLag {
				return errors.New("a rejection note takes effect and is not in the catalog yet")
			}
			continue // it was lost with its holders, or deleted
		case err != nil:
			return err
		case found[0].Instance.CallingAE == ae:
			continue
		}
		if err := a.sendNote(ctx, client, ae, newInstance(found[0]), c.At); err != nil {
			return err
		}
	}
	return nil
}

func (a *Archive) sendNote(ctx context.Context, client *dimse.Client, ae string, note *Instance, at time.Time) error {
	o, err := a.open(ctx, note)
	if err != nil {
		return err
	}
	defer o.Close()
	args := dimse.StoreArgs{SOPClass: note.SOPClassUID, SOPInstance: note.SOPInstanceUID, Syntax: note.TransferSyntaxUID, From: o}
	if !client.Accepts(args.SOPClass, args.Syntax) {
		if args.Syntax = dicom.ExplicitVRLittleEndian; !client.Accepts(args.SOPClass, args.Syntax) {
			args.Syntax = dicom.ImplicitVRLittleEndian
		}
		rewritten, err := Rewrite(ctx, pixel.Codecs{}, o, note.TransferSyntaxUID, args.Syntax)
		if err != nil {
			return err
		}
		args.From = rewritten
	}
	rsp, err := client.Store(ctx, args)
	if err != nil {
		return err
	}
	return a.tasks.CheckResponse(ae, "a rejection note", at, dimse.NResponse{Status: rsp.Status, ErrorComment: rsp.ErrorComment})
}

// noteDecision makes rejection notes of what a person is about to reject, where AEs are told of rejections, and returns the commands that bring them
// into force; none where nobody is to be told.
func (a *Archive) noteDecision(ctx context.Context, p Principal, what Removal, reason catalog.Reason) ([]catalog.Command, error) {
	if p.Kind == PrincipalSystem || reason == catalog.RejectedAsExpired || len(a.Notified(NoticeRejection)) == 0 {
		return nil, nil
	}
	r, done, err := a.backlog.ReaderOf(ctx, aboutStudy(what.Study))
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
	return a.putNotes(ctx, p, what.Study, reason, named)
}

// noteRestored tells the AEs that notes count no longer whose every rejection was ended: by a note that rejects them.
func (a *Archive) noteRestored(ctx context.Context, p Principal, study string, before []catalog.Note) error {
	after, err := a.catalog.RejectionNotes(ctx, study)
	if err != nil {
		return err
	}
	var ended []catalog.Instance
	for _, note := range before {
		if note.Revokes || slices.ContainsFunc(after, func(n catalog.Note) bool { return n.SOPInstanceUID == note.SOPInstanceUID }) {
			continue
		}
		found, err := a.catalog.Locate(ctx, note.SOPInstanceUID)
		if err != nil && !isNotFound(err) {
			return err
		}
		if len(found) > 0 {
			ended = append(ended, found[0].Instance)
		}
	}
	_, err = a.putNotes(ctx, p, study, catalog.RejectedForQuality, ended)
	return err
}

// putNotes stores notes that reject instances, noteReferences in each, and returns the commands that bring them into force; their holders do that too,
// a moment later.
func (a *Archive) putNotes(ctx context.Context, p Principal, study string, reason catalog.Reason, named []catalog.Instance) (commands []catalog.Command, err error) {
	if len(named) == 0 {
		return nil, nil
	}
	about, err := a.Study(ctx, study)
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(named, noteReferences) {
		var uids [2]string
		for i := range uids {
			if uids[i], err = a.newUID(); err != nil {
				return nil, err
			}
		}
		note, err := newNote(about, uids, reason, part, a.cfg.Now())
		if err != nil {
			return nil, err
		}
		b, err := note.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			return nil, err
		}
		if _, err := a.Put(ctx, PutRequest{
			Principal: p, SOPClassUID: keyObjectSelection, SOPInstanceUID: uids[0], TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(b),
			Issuer: about.PatientKey.Issuer,
		}); err != nil {
			return nil, fmt.Errorf("rejection note for other archives: %w", err)
		}
		for _, removal := range noted(note) {
			commands = append(commands, catalog.Reject{Removal: removal, Reason: reason, Note: uids[0], NoteStudy: study})
		}
	}
	return commands, nil
}

// newNote builds a Key Object Selection document (PS3.3 §A.35.4, PS3.16 TID 2010) that rejects instances; uids are its own and that of its series.
func newNote(about *Study, uids [2]string, reason catalog.Reason, named []catalog.Instance, now time.Time) (*dicom.Dataset, error) {
	note := new(dicom.Dataset)
	for _, tag := range []dicom.Tag{ // of type 2: there, if empty
		dicom.StudyDate, dicom.StudyTime, dicom.AccessionNumber, dicom.ReferringPhysicianName, dicom.StudyID, dicom.PatientName, dicom.PatientID,
		dicom.PatientBirthDate, dicom.PatientSex, dicom.Manufacturer,
	} {
		note.SetStrings(tag)
	}
	for _, known := range [][]byte{about.PatientAttributes, about.StudyAttributes} {
		set, err := decodeSet(known)
		if err != nil {
			return nil, err
		}
		for _, el := range set.Elements {
			note.Set(el)
		}
	}
	code := func(value, meaning string) *dicom.Dataset {
		return itemWith(dicom.CodeValue, value, dicom.CodingSchemeDesignator, "DCM", dicom.CodeMeaning, meaning)
	}
	for tag, value := range map[dicom.Tag]string{
		dicom.SpecificCharacterSet: "ISO_IR 192", dicom.SOPClassUID: keyObjectSelection, dicom.SOPInstanceUID: uids[0], dicom.SeriesInstanceUID: uids[1],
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
		item := itemWith(dicom.RelationshipType, "CONTAINS", dicom.ValueType, kind)
		setItems(item, dicom.ReferencedSOPSequence, reference(&named[i]))
		content = append(content, item)
	}
	setItems(note, dicom.ReferencedPerformedProcedureStepSequence)
	setItems(note, dicom.ConceptNameCodeSequence, code(reason.Rule().Code, reason.Rule().Meaning))
	setItems(note, dicom.ContentTemplateSequence, itemWith(dicom.MappingResource, "DCMR", dicom.TemplateIdentifier, "2010"))
	setItems(note, dicom.CurrentRequestedProcedureEvidenceSequence, evidence(named)...)
	setItems(note, dicom.ContentSequence, content...)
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
		item = itemWith(tag, uid)
		if places[uid] = item; parent == nil {
			studies = append(studies, item)
		} else {
			addItem(parent, sequence, item)
		}
		return item
	}
	for i := range named {
		in := &named[i]
		study := below(nil, 0, dicom.StudyInstanceUID, in.StudyInstanceUID)
		series := below(study, dicom.ReferencedSeriesSequence, dicom.SeriesInstanceUID, in.SeriesInstanceUID)
		addItem(series, dicom.ReferencedSOPSequence, reference(in))
	}
	return studies
}

func reference(in *catalog.Instance) *dicom.Dataset {
	return itemWith(dicom.ReferencedSOPClassUID, in.SOPClassUID, dicom.ReferencedSOPInstanceUID, in.SOPInstanceUID)
}
