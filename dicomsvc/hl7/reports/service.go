// Package reports keeps the reports that arrive as HL7 ORU^R01 messages.
//
// Each version of a report becomes DICOM objects in its study: a Basic Text SR for the text, and
// an Encapsulated PDF for each PDF. DICOMweb, corrections and deletion therefore treat a report like
// any other object. A report that comes before its images waits in the catalog.
package reports

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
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
}

// A Service is the inbox.Handler for ORU messages. It is safe for concurrent use.
type Service struct {
	cfg Config
}

// New returns a Service. Waiting reports are filed only while Run runs.
func New(cfg Config) *Service { return &Service{cfg} }

// Check implements inbox.Handler.
func (s *Service) Check(r inbox.Received) error {
	if _, event := r.Message.Type(); event != "R01" && event != "" {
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
		return inbox.Effect{Summary: "The message has no report text and no PDF, so nothing was stored."}, nil
	}
	var effect inbox.Effect
	var sentences []string
	for i := range list {
		rep := &list[i]
		found, err := s.locate(ctx, rep.address)
		if err != nil {
			return effect, err
		}
		if len(found.studies) > 0 {
			err = s.file(ctx, r.Who, rep, found.studies)
		} else if err = s.raise(ctx, rep.address, found); err == nil {
			err = s.keep(ctx, rep)
		}
		if err != nil {
			return effect, err
		}
		effect.Patients = appendNew(effect.Patients, found.patient)
		effect.Studies = appendNew(effect.Studies, found.studies...)
		effect.Doubt = effect.Doubt || found.doubtful()
		sentences = appendNew(sentences, summary(rep, found))
	}
	effect.Summary = strings.Join(sentences, " ")
	return effect, nil
}

func summary(r *report, found location) string {
	text := r.Status.title()
	switch {
	case found.doubtful():
		text += " not stored: its study belongs to another patient. Quality control is asked."
	case len(found.studies) == 0:
		text += " waits for its images."
	case len(found.studies) == 1:
		text += " stored with its study."
	default:
		text += fmt.Sprintf(" stored with %d studies.", len(found.studies))
	}
	if r.omitted > 0 {
		text += " An attachment was empty or not a PDF, and was left out."
	}
	return text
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
// can be repeated.
func (s *Service) file(ctx context.Context, by catalog.Principal, r *report, studies []string) error {
	for _, uid := range studies {
		if err := s.cfg.AwaitStudy(ctx, uid); err != nil {
			return err
		}
		study, err := s.cfg.Catalog.Study(ctx, uid)
		if err != nil {
			return fmt.Errorf("study of a report: %w", err)
		}
		others, err := List(ctx, s.cfg.Catalog.Reader, uid)
		if err != nil {
			return err
		}
		objects, err := r.objects(study, others)
		if err != nil {
			return err
		}
		for _, object := range objects {
			if err := s.store(ctx, by, study, object); err != nil {
				return fmt.Errorf("store a report: %w", err)
			}
		}
		if err := s.cfg.AwaitStudy(ctx, uid); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) store(ctx context.Context, by catalog.Principal, study *catalog.Study, object *dicom.Dataset) error {
	uid := object.String(dicom.SOPInstanceUID)
	if known, err := s.cfg.Catalog.Locate(ctx, uid); len(known) > 0 || err != nil && !status.IsNotFound(err) {
		return err
	}
	if erased, err := s.cfg.Catalog.Erased(ctx, uid); erased || err != nil {
		return err
	}
	body, err := object.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		return err
	}
	_, err = s.cfg.Put(ctx, ingest.PutRequest{
		Principal: by, SOPClassUID: object.String(dicom.SOPClassUID), SOPInstanceUID: uid,
		TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body), Issuer: study.PatientKey.Issuer,
	})
	return err
}
