package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An annotation is an unsigned measurement report or a selection of key images. A caller with
// access.Annotate may add one to a study that it can see. Nothing else in the archive changes.

// An AnnotationError says why an object is refused as an annotation, without patient data. It wraps
// status.ErrDenied.
type AnnotationError string

func (e AnnotationError) Error() string { return string(e) }

// Unwrap returns status.ErrDenied.
func (AnnotationError) Unwrap() error { return status.ErrDenied }

const (
	errNoAnnotation AnnotationError = "your role may store only measurement reports and key images; ask a curator to import other objects"
	errRejects      AnnotationError = "your role may not reject images; ask a curator"
	errSigned       AnnotationError = "an annotation cannot be marked or named as a signed report; remove the mark, or choose another name"
	errNoStudy      AnnotationError = "the study does not exist, or your role does not cover it; open the study again"
	errOtherPatient AnnotationError = "the annotation names another patient than its study; open the study again"
	errOtherImages  AnnotationError = "the annotation refers to images of another patient; ask a curator to check the study"
	errTakenUID     AnnotationError = "an annotation cannot replace or restore an object; give it a new SOP Instance UID"
	errTakenSeries  AnnotationError = "an annotation cannot join this series; give it a new Series Instance UID"
	errNotFinalized AnnotationError = "annotations need a finalized upgrade; ask an admin to run osteon upgrade finalize"
	errTooLarge     AnnotationError = "the annotation is over 64 MiB; save fewer measurements at a time"
)

// ActionOf returns the action under which p stores objects: Annotate if p may only annotate, and
// otherwise Store.
func ActionOf(guard *access.Guard, p catalog.Principal) access.Action {
	if !guard.Permits(p, access.Store) && guard.Permits(p, access.Annotate) {
		return access.Annotate
	}
	return access.Store
}

// annotationBody fails after annotationBytesMax, so that an annotator cannot fill the journals.
type annotationBody struct {
	source io.Reader
	read   int
}

func (b *annotationBody) Read(p []byte) (int, error) {
	n, err := b.source.Read(p)
	if b.read += n; b.read > annotationBytesMax {
		return 0, errTooLarge
	}
	return n, err
}

// admit checks a scanned object against the roles and limits of its sender.
func (s *Service) admit(ctx context.Context, req PutRequest, scanner *dicom.Scanner, item *catalog.AddItem) error {
	if req.annotation {
		return s.admitAnnotation(ctx, req.Principal, scanner.Dataset(), item)
	}
	if req.OwnNote {
		return nil
	}
	err := s.cfg.Finder.Admit(ctx, s.cfg.Catalog, req.Principal, *item)
	// The curator of one site may be a clinician at another.
	if errors.Is(err, access.ErrBeyondLimit) && s.cfg.Guard.Permits(req.Principal, access.Annotate) &&
		item.Size <= annotationBytesMax && s.admitAnnotation(ctx, req.Principal, scanner.Dataset(), item) == nil {
		return nil
	}
	return err
}

// admitAnnotation also marks item as an annotation, and gives it the attributes of its study.
func (s *Service) admitAnnotation(ctx context.Context, p catalog.Principal, set *dicom.Dataset, item *catalog.AddItem) error {
	if err := checkAnnotation(set); err != nil {
		return err
	}
	if !s.cfg.Catalog.Reached(catalog.EditionAnnotations) {
		return errNotFinalized
	}
	uid := item.StudyInstanceUID
	s.cfg.Ring.Gather(ctx, p, uid)
	if covered, err := s.cfg.Finder.Reach(p, access.Annotate).Covers(ctx, uid); !covered || err != nil {
		return cmp.Or(err, error(errNoStudy))
	}
	r, done, err := s.cfg.Backlog.ReaderFor(ctx, backlog.Subject{Outline: true}) // it may refer to any image
	if err != nil {
		return err
	}
	defer done()
	study, err := r.Study(ctx, uid)
	if status.IsNotFound(err) || err == nil && study.Instances == 0 {
		return errNoStudy
	} else if err != nil {
		return err
	}
	stored, _, err := r.StudyAsStored(ctx, uid)
	if err := cmp.Or(err, checkAgreement(set, study), checkUIDs(ctx, r, &item.Instance)); err != nil {
		return err
	}
	item.PatientKey = study.PatientKey
	item.PatientAttributes, item.StudyAttributes = stored.PatientAttributes, stored.StudyAttributes
	item.CallingAE += catalog.AnnotationMark
	return checkReferences(ctx, r, set, study.PatientKey)
}

const (
	measurementReport = "126000"   // the title of PS3.16 TID 1500
	reportScheme      = "99OSTEON" // marks the series of a report that came by HL7
)

// reportName matches the names under which viewers list signed reports.
var reportName = regexp.MustCompile(`(?i)^\W*(final|corrected|signed|verified)\W+(report|addendum)`)

// checkAnnotation judges an object by its own attributes.
func checkAnnotation(set *dicom.Dataset) error {
	titles := dicom.ItemsOf(set, dicom.ConceptNameCodeSequence)
	if len(titles) != 1 || slices.ContainsFunc([]dicom.Tag{dicom.Rows, dicom.PixelData, dicom.EncapsulatedDocument}, set.Has) {
		return errNoAnnotation
	}
	class, modality, title := set.String(dicom.SOPClassUID), set.String(dicom.Modality), titles[0].String(dicom.CodeValue)
	selects := class == backlog.KeyObjectSelection && modality == "KO"
	measures := catalog.IsAnnotationClass(class) && class != backlog.KeyObjectSelection && modality == "SR" &&
		title == measurementReport && titles[0].String(dicom.CodingSchemeDesignator) == "DCM"
	switch {
	case catalog.ReasonOf(title) != 0:
		return errRejects
	case !selects && !measures:
		return errNoAnnotation
	case looksSigned(set) || reportName.MatchString(titles[0].String(dicom.CodeMeaning)):
		return errSigned
	}
	return nil
}

func looksSigned(set *dicom.Dataset) bool {
	marksReport := func(code *dicom.Dataset) bool { return code.String(dicom.CodingSchemeDesignator) == reportScheme }
	return cmp.Or(set.String(dicom.VerificationFlag), "UNVERIFIED") != "UNVERIFIED" ||
		cmp.Or(set.String(dicom.PreliminaryFlag), "PRELIMINARY") != "PRELIMINARY" ||
		len(dicom.ItemsOf(set, dicom.VerifyingObserverSequence)) > 0 ||
		slices.ContainsFunc(dicom.ItemsOf(set, dicom.SeriesDescriptionCodeSequence), marksReport) ||
		reportName.MatchString(set.String(dicom.SeriesDescription)) ||
		reportName.MatchString(set.String(dicom.CompletionFlagDescription))
}

// checkAgreement requires the study's Patient ID. The other identifying attributes may be empty.
func checkAgreement(set *dicom.Dataset, study *catalog.Study) error {
	issuer := cmp.Or(set.String(dicom.IssuerOfPatientID), study.PatientKey.Issuer)
	if study.PatientKey != (catalog.PatientKey{Issuer: issuer, ID: set.String(dicom.PatientID)}) {
		return errOtherPatient
	}
	return cmp.Or(
		checkValues(set, study.PatientAttributes, dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex),
		checkValues(set, study.StudyAttributes, dicom.StudyDate, dicom.AccessionNumber))
}

func checkValues(set *dicom.Dataset, attributes []byte, tags ...dicom.Tag) error {
	known, err := dicom.Decode(slices.Clone(attributes), dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return err
	}
	for _, tag := range tags {
		if value := essence(set.String(tag)); value != "" && value != essence(known.String(tag)) {
			return AnnotationError(fmt.Sprintf("the annotation's %s differs from its study's; open the study again", tag.Keyword()))
		}
	}
	return nil
}

// essence drops what viewers change when they copy a value: case, delimiters and further scripts.
func essence(value string) string {
	first, _, _ := strings.Cut(strings.TrimLeft(value, "=^ "), "=")
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, first)
}

// checkUIDs requires a new instance, or a repetition of one that is served.
func checkUIDs(ctx context.Context, r *catalog.Reader, in *catalog.Instance) error {
	known, err := r.Locate(ctx, in.SOPInstanceUID)
	if err != nil && !status.IsNotFound(err) {
		return err
	}
	if same := find(known, in.Version); same != nil && same.Served && same.Rejected == 0 {
		return nil
	}
	if erased, err := r.Erased(ctx, in.SOPInstanceUID, in.SeriesInstanceUID); len(known) > 0 || erased || err != nil {
		return cmp.Or(err, error(errTakenUID))
	}
	return checkSeries(ctx, r, in)
}

// checkSeries lets only key images share a series. OHIF shows just the last report of a series, so
// a report that joined one would hide the others. A device's series would stop counting for views.
func checkSeries(ctx context.Context, r *catalog.Reader, in *catalog.Instance) error {
	q := &catalog.Query{Level: catalog.LevelSeries, Relational: true, Keys: []catalog.Key{
		{Tag: dicom.SeriesInstanceUID, VR: dicom.UI, Values: []string{in.SeriesInstanceUID}},
	}}
	joins := false
	for m, err := range r.Search(ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, q) {
		if err != nil {
			return err
		}
		joins = in.SOPClassUID == backlog.KeyObjectSelection && m.Attributes.String(dicom.Modality) == "KO"
		if !joins || m.StudyInstanceUID != in.StudyInstanceUID {
			return errTakenSeries
		}
	}
	known := false
	for l, err := range r.Versions(ctx, in.StudyInstanceUID, in.SeriesInstanceUID) { // also rejected ones
		if known = true; err != nil || !joins || !l.Instance.IsAnnotation() {
			return cmp.Or(err, error(errTakenSeries))
		}
	}
	if joins && !known { // the series was moved here
		return errTakenSeries
	}
	return nil
}

// checkReferences keeps another patient's image from being shown as a key image of this one. The
// scanner has limited the depth of set.
func checkReferences(ctx context.Context, r *catalog.Reader, set *dicom.Dataset, patient catalog.PatientKey) error {
	if uid := set.String(dicom.ReferencedSOPInstanceUID); dicom.UsableUID(uid) {
		shown, err := r.ServedAs(ctx, uid)
		if err == nil && shown.Whose.Patient != patient {
			return errOtherImages
		} else if err != nil && !status.IsNotFound(err) {
			return err
		}
	}
	for _, el := range set.Elements {
		for _, item := range el.Items {
			if err := checkReferences(ctx, r, item, patient); err != nil {
				return err
			}
		}
	}
	return nil
}
