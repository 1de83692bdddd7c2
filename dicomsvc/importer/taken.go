package importer

import (
	"context"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// warnOfTakenUID keeps a preview from calling a file a duplicate when only a UID agrees.
// The user would discard the file. id is the file's Patient ID.
func (r *run) warnOfTakenUID(ctx context.Context, held holding, id string, result *Result) error {
	const inOtherStudy = "the archive has an image with the same UID in another study"
	// A study that shows nothing, as after its move into another one, still holds its UIDs.
	inSameStudy := held.instance != nil && held.instance.StudyInstanceUID == result.Study
	if held.study != nil || inSameStudy && !r.subjectsOnly {
		isTaken, err := r.isAnothers(ctx, result.Study, held, id, result.traits())
		if err != nil {
			return err
		}
		if isTaken {
			owner := "another patient"
			if held.study != nil && !r.subjectsOnly && r.cfg.Guard.PermitsAll(r.who, access.Query) {
				owner = "the patient " + patientText(held.study.PatientKey)
			}
			result.Outcome = Fresh
			result.Warning = "the archive has a study with the same UID under " + owner +
				", whose name, birth date or sex differs"
			return nil
		}
	}
	if held.instance == nil || r.subjectsOnly || inSameStudy {
		return nil
	}
	isTaken, err := r.isAnothers(ctx, held.instance.StudyInstanceUID, held, id, result.traits())
	if isTaken || r.isOutside && held.study == nil {
		result.Outcome, result.Warning = Fresh, inOtherStudy
	}
	return err
}

// isAnothers reports whether a stored study belongs to another person than a file names.
func (r *run) isAnothers(ctx context.Context, study string, held holding, id string, own catalog.Traits) (bool, error) {
	// The study may be so new that only the backlog has its patient.
	reader, done, err := r.cfg.Backlog.ReaderOf(ctx, backlog.OutlineOf(study))
	if err != nil {
		return false, err
	}
	defer done()
	claim, err := reader.Claim(ctx, study)
	if status.IsNotFound(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if held.instance != nil && held.instance.PatientKey.ID == id && id != claim.Named.ID {
		return false, nil // the stored image came under this ID too, as it does before a move
	}
	// An import for a patient has replaced the file's traits, and an erasure must miss no copy.
	rule, needsProof := catalog.RuleOf(r.cfg.Catalog), r.target != nil || r.subjectsOnly
	return !slices.ContainsFunc([]catalog.Traits{claim.Own, claim.Filed}, func(local catalog.Traits) bool {
		if needsProof {
			return !rule.Conflict(local, own)
		}
		return rule.Same(local, own)
	}), nil
}

// inspect marks the identifiers of a file that belong to another person here.
func (r *run) inspect(ctx context.Context, key catalog.PatientKey, result *Result) error {
	if err := r.dropStrangersID(ctx, key, result); err != nil {
		return err
	}
	held, err := r.lookUp(ctx, result.Study, result.Instance)
	if err != nil {
		return err
	}
	return r.warnOfTakenUID(ctx, held, key.ID, result)
}
