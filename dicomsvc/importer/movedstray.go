package importer

import (
	"cmp"
	"context"
	"fmt"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A file that no Choice covers may still come from a fetch: late, or under wrong UIDs.

var errLate = fmt.Errorf("%w: %w", status.ErrConflict, ingest.ErrFetchEnded)

// claimLate refuses a file that has the trace of a fetch.
func (s *Moves) claimLate(ctx context.Context, req ingest.PutRequest, header *dicom.Dataset) (ingest.Refile, error) {
	refuse := func(_ context.Context, req ingest.PutRequest, _ string) (ingest.PutRequest, error) {
		return req, errLate
	}
	if req.MoveID != 0 {
		if isLate, err := s.isTraced(ctx, messageClue(req.MoveID)); err != nil {
			return nil, err
		} else if isLate {
			return refuse, nil
		}
	}
	clues := fileClues(req.Principal.Name, header.String(dicom.StudyInstanceUID), header.String(dicom.SeriesInstanceUID))
	if isLate, err := s.isTraced(ctx, clues...); !isLate {
		return nil, err
	}
	if isWelcome, err := s.isWelcome(ctx, req, header); isWelcome || err != nil {
		return nil, err
	}
	return refuse, nil
}

// claimUnmarked looks at a file of another study, from an archive that has unfinished fetches. Nothing
// tells it from an ordinary send. So it is put off only if it has the Patient ID of one of the fetches,
// or that of another person here.
func (s *Moves) claimUnmarked(ctx context.Context, req ingest.PutRequest, header *dicom.Dataset,
	unfinished []move) (ingest.Refile, error) {
	named, instance := identityOf(header, req.Issuer), header.String(dicom.SOPInstanceUID)
	isSuspect, err := s.hasAnothersID(ctx, named)
	study := unfinished[0].Study
	for _, m := range unfinished {
		if m.Listed.ID == named.ID {
			study, isSuspect = m.Study, true
		}
	}
	if !isSuspect || err != nil {
		return nil, err
	}
	if isWelcome, err := s.isWelcome(ctx, req, header); isWelcome || err != nil {
		return nil, err
	}
	return func(ctx context.Context, req ingest.PutRequest, _ string) (ingest.PutRequest, error) {
		return req, s.refuse(ctx, study, instance, ingest.ErrFetchRuns)
	}, nil
}

func (s *Moves) hasAnothersID(ctx context.Context, named Identity) (bool, error) {
	key, err := s.files.cfg.Catalog.Survivor(ctx, named.PatientKey)
	if err != nil || key.ID == "" {
		return false, err
	}
	ours, err := s.traits(ctx, key)
	rule := catalog.RuleOf(s.files.cfg.Catalog)
	return rule.Knows(ours) && !rule.Same(ours, named.Traits), err
}

// isWelcome reports whether a file names the patient of its stored study, or a fetch without a Choice
// has asked for it. Another node may have recorded either a moment ago.
func (s *Moves) isWelcome(ctx context.Context, req ingest.PutRequest, header *dicom.Dataset) (bool, error) {
	named, study := identityOf(header, req.Issuer), header.String(dicom.StudyInstanceUID)
	rule := catalog.RuleOf(s.files.cfg.Catalog)
	look := func() (bool, error) {
		switch claim, err := s.files.cfg.Catalog.Claim(ctx, study); {
		case status.IsNotFound(err):
		case err != nil:
			return false, err
		case named.fits(rule, claim.Named, claim.Own), named.fits(rule, claim.Patient, claim.Filed):
			return true, nil
		}
		return s.isTraced(ctx, wantedClue(study))
	}
	if yes, err := look(); yes || err != nil || !s.ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return yes, err
	}
	return look()
}

func (id Identity) fits(rule catalog.Rule, key catalog.PatientKey, traits catalog.Traits) bool {
	return id.PatientKey == key && !rule.Conflict(id.Traits, traits)
}

// identityOf returns whom a header names. issuer applies if the header has none.
func identityOf(header *dicom.Dataset, issuer string) Identity {
	own, key := subjectOf(header), patientOf(header)
	key.Issuer = cmp.Or(key.Issuer, issuer)
	return Identity{key, catalog.Traits{Name: own.PatientName, BirthDate: own.BirthDate, Sex: own.Sex}}
}
