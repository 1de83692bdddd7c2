// Package reports keeps the reports that arrive as HL7 ORU^R01 or MDM messages.
//
// Each version of a report becomes DICOM objects in its study: a Basic Text SR for the text, and
// an encapsulated document for each PDF or CDA. DICOMweb, corrections and deletion therefore treat a
// report like any other object. A report that comes before its images waits in the catalog.
package reports

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
	"osteon/raft/catalog"
)

// Config is what New needs. All fields are required.
type Config struct {
	Ring     *cluster.View
	Catalog  *catalog.Catalog
	Identity *identity.Service
	// Put stores an object. AwaitStudy waits until the local catalog lists what was stored.
	Put        func(context.Context, ingest.PutRequest) (ingest.PutResult, error)
	AwaitStudy func(ctx context.Context, study string) error
	Now        func() time.Time
	Log        *slog.Logger
	// Query and Retrieve read a stored report that a message signs without repeating it.
	Query    *query.Service
	Retrieve *retrieve.Service
	// Workflow knows for which study an accession number was ordered. It may be nil.
	Workflow *workflow.Service
	// Referrers asks about the reports of devices after a move. Only Run needs it.
	Referrers curate.Referrers
	// Backlog lets the service file reports without a quorum. It may be nil.
	Backlog *backlog.Queue
}

// A Service is the inbox.Handler for ORU and MDM messages. It is safe for concurrent use.
type Service struct {
	cfg Config
	// onIsland sets the view and the calling AE title with which reports are filed without a quorum.
	island *catalog.Reader
	sender string
}

// New returns a Service. Waiting reports are filed only while Run runs.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	if cfg.Identity != nil {
		cfg.Identity.UseReports(s.questionedSeries)
	}
	return s
}

// Check implements inbox.Handler.
func (s *Service) Check(r inbox.Received) error {
	switch code, event := r.Message.Type(); {
	case code == "MDM" && !slices.Contains(documentEvents, event):
		return hl7.Faultf(hl7.CodeEvent, "MSH-9", "the event %.10q is not supported; send documents as MDM^T01 to MDM^T11", event)
	case code != "MDM" && event != "R01" && event != "":
		return hl7.Faultf(hl7.CodeEvent, "MSH-9", "the event %.10q is not supported; send reports as ORU^R01", event)
	}
	_, err := read(r)
	return err
}

// Apply implements inbox.Handler. It files each report in its studies, or makes it wait for them.
func (s *Service) Apply(ctx context.Context, r inbox.Received) (inbox.Effect, error) {
	list, err := read(r)
	if err != nil {
		return inbox.Effect{}, err
	}
	if len(list) == 0 {
		return inbox.Effect{Ignored: true, Summary: "The message has no report text and no document, so nothing was stored."}, nil
	}
	effect := inbox.Effect{Ignored: true}
	var sentences []string
	var unsigned error
	var patients []catalog.PatientKey
	for i := range list {
		rep := &list[i]
		found, err := s.locate(ctx, rep.address)
		if err != nil {
			return effect, err
		}
		if rep.repeats(found, effect) {
			continue
		}
		if !r.Replayed {
			if sentence, err := s.followFiled(ctx, rep, found, &effect); err != nil {
				return effect, err
			} else if sentence != "" && len(found.studies) == 0 {
				sentences = appendNew(sentences, sentence)
				continue
			}
		}
		var versions []Version
		if len(found.studies) > 0 && (rep.MayAdd || rep.signsByStatus()) {
			if versions, err = List(ctx, s.reader(), found.studies[0]); err != nil {
				return effect, err
			}
		}
		sentence, kept := summary(rep.inherit(versions), found), true
		if len(found.studies) > 0 {
			kept, err = s.file(ctx, r.Who, rep, found.studies)
		} else if err = s.raise(ctx, rep.address, found); err == nil {
			err = s.keep(ctx, rep, found)
		}
		if err != nil {
			return effect, err
		}
		if !kept && rep.signsByStatus() && !slices.ContainsFunc(versions, func(v Version) bool { return v.Procedure == rep.Procedure && v.Status.isSigned() }) {
			unsigned = hl7.Faultf(hl7.CodeUnknownKey, "OBX-11", "the status U finds no earlier draft that it can sign; send the whole report")
		}
		effect.Patients = appendNew(effect.Patients, found.patient)
		effect.Studies = appendNew(effect.Studies, found.studies...)
		effect.Doubt = effect.Doubt || found.doubtful()
		if effect.Ignored = effect.Ignored && !kept; !kept && rep.Notice != "" {
			sentence = "The message has no text, and its document is already signed, changed or in question."
		} else if !kept {
			sentence = "The report was erased earlier, and is not stored again."
		}
		sentences = appendNew(sentences, sentence)
		patients = slices.Concat(found.own, found.linked)
	}
	if err := s.withdrawElsewhere(ctx, r.Who, &list[0], patients, &effect); err != nil {
		return effect, err
	}
	effect.Summary = strings.Join(sentences, " ")
	return effect, unsigned
}

// repeats reports whether another order of the report's document has led to the same studies.
func (r *report) repeats(found location, effect inbox.Effect) bool {
	isNew := func(uid string) bool { return !slices.Contains(effect.Studies, uid) }
	return r.Document.Number != "" && len(found.studies) > 0 && !slices.ContainsFunc(found.studies, isNew)
}

// withdrawElsewhere ends a replaced or cancelled document in the studies that its message does not name.
func (s *Service) withdrawElsewhere(ctx context.Context, by catalog.Principal, r *report, patients []catalog.PatientKey, effect *inbox.Effect) error {
	if r.Document.Replaces != "" {
		r = r.withdrawal()
	}
	if r.Document.Number == "" || r.Status != Cancelled || effect.Doubt {
		return nil
	}
	studies, err := s.studiesWith(ctx, patients, r.Document.Number)
	if err != nil {
		return err
	}
	studies = slices.DeleteFunc(studies, func(uid string) bool { return slices.Contains(effect.Studies, uid) })
	effect.Studies = append(effect.Studies, studies...)
	_, err = s.file(ctx, by, r, studies)
	return err
}

func summary(r *report, found location) string {
	text := r.title()
	switch {
	case found.doubtful() && found.contradicted:
		text += " not stored: its name and birth date are not those of its study. Quality control is asked."
	case found.doubtful() && found.mergedIn:
		text += " waits: the study with its accession number came from another issuer. Quality control is asked."
	case found.doubtful():
		text += " not stored: its study belongs to another patient. Quality control is asked."
	case len(found.studies) == 0 && (!r.namesExam() || r.needsDocument()):
		text += " waits for the document that it refers to."
	case len(found.studies) == 0:
		text += " waits for its images."
	case len(found.studies) == 1:
		text += " stored with its study."
	default:
		text += fmt.Sprintf(" stored with %d studies.", len(found.studies))
	}
	return strings.Join(append([]string{text}, r.omitted...), " ")
}

func appendNew[T comparable](list []T, more ...T) []T {
	for _, v := range more {
		if !slices.Contains(list, v) {
			list = append(list, v)
		}
	}
	return list
}

// file stores a report in each of the studies. It skips objects that exist or were erased, so it
// can be repeated. kept is false if nothing of the report is in a study.
func (s *Service) file(ctx context.Context, by catalog.Principal, r *report, studies []string) (kept bool, err error) {
	for _, uid := range studies {
		if err := s.cfg.AwaitStudy(ctx, uid); err != nil {
			return false, err
		}
		e, err := s.exam(ctx, uid)
		if err != nil {
			return false, err
		}
		others, err := List(ctx, s.reader(), uid)
		if err != nil {
			return false, err
		}
		if i := slices.IndexFunc(others, r.made); i >= 0 { // an island may have missed a correction
			if err := s.questionMoved(ctx, uid); err != nil {
				return false, err
			}
			if others[i].filedIn != "" { // it came with another study, and has that study's UIDs
				kept = true
				continue
			}
		}
		version, err := s.complete(ctx, r, uid, others)
		if err != nil {
			return false, err
		} else if version == nil {
			continue
		}
		if version.subject.basis == "" {
			if version.subject, err = s.subjectOf(ctx, r.address, e); err != nil {
				return false, err
			}
		}
		if e.further, err = s.furtherOrder(ctx, r.address, uid); err != nil {
			return false, err
		}
		objects, err := version.objects(e, others)
		if err != nil {
			return false, err
		}
		for _, object := range objects {
			stored, err := s.store(ctx, by, e.stored, object)
			if kept = kept || stored; err != nil {
				return false, fmt.Errorf("store a report: %w", err)
			}
		}
		if err := s.cfg.AwaitStudy(ctx, uid); err != nil {
			return false, err
		}
		if version.subject.basis != "" { // the patient may have changed meanwhile
			if err := s.questionMoved(ctx, uid); err != nil {
				return false, err
			}
		}
	}
	return kept, nil
}

func (s *Service) store(ctx context.Context, by catalog.Principal, study *catalog.Study, object *dicom.Dataset) (kept bool, err error) {
	uid := object.String(dicom.SOPInstanceUID)
	if known, err := s.reader().Locate(ctx, uid); len(known) > 0 || err != nil && !status.IsNotFound(err) {
		return err == nil, err
	}
	if erased, err := s.cfg.Catalog.Erased(ctx, uid); erased || err != nil {
		return false, err
	}
	body, err := object.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		return false, err
	}
	_, err = s.cfg.Put(ctx, ingest.PutRequest{
		Principal: by, SOPClassUID: object.String(dicom.SOPClassUID), SOPInstanceUID: uid,
		TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body), Issuer: study.PatientKey.Issuer,
		CallingAE: s.sender,
	})
	return err == nil, err
}
