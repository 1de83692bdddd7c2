package migrate

import (
	"context"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// comparedMax bounds the uncopied studies with which each one is compared.
const comparedMax = 32

// Identify describes an uncopied study with its present patient. Like a stored study, it is doubted
// if it contradicts that patient's stored studies or what ADT messages say.
func Identify(ctx context.Context, r *catalog.Reader, record ledger.Study) (*catalog.AbsentStudy, error) {
	listed, err := record.Listed()
	if err != nil {
		return nil, err
	}
	study, err := r.Identify(ctx, listed)
	if err != nil || study.Doubted || catalog.PlaceholderID(study.Patient.ID) {
		return study, err
	}
	if study.Doubted, err = contradictsRegistry(ctx, r, record, study); !study.Doubted || err != nil {
		return study, err
	}
	if _, err := r.Study(ctx, study.UID); !status.IsNotFound(err) {
		return study, err // the part that has arrived decides the ID
	}
	listed.Doubted = true
	return listed, nil
}

// contradictsRegistry judges the study as corrected, so a curator's merge raises no doubt.
func contradictsRegistry(ctx context.Context, r *catalog.Reader, record ledger.Study, study *catalog.AbsentStudy) (bool, error) {
	stated, err := registered(ctx, r, study.Patient)
	if err != nil {
		return false, err
	}
	if !catalog.RuleOf(r).Knows(stated) {
		return contradictsListed(ctx, r, record, study.Patient)
	}
	search, err := catalog.NewAbsentSearch(catalog.Query{Level: catalog.LevelPatient})
	if err != nil {
		return false, err
	}
	shown, err := search.Match(study)
	return shown != nil && catalog.RuleOf(r).Conflict(catalog.TraitsIn(shown.Attributes), stated), err
}

// contradictsListed compares a study with the other uncopied ones under its ID. Until the patient has a
// stored study, nothing says which of two people the ID means.
func contradictsListed(ctx context.Context, r *catalog.Reader, record ledger.Study, patient catalog.PatientKey) (bool, error) {
	own, compared := catalog.TraitsOf(record.Attributes), 0
	for other, err := range ledger.At(r).Find(ctx, ledger.ByPatientID, record.Patient.ID, false) {
		if compared++; err != nil || compared > comparedMax {
			return false, err
		}
		if other.Patient == record.Patient && catalog.RuleOf(r).Conflict(own, catalog.TraitsOf(other.Attributes)) {
			stored, err := r.Claims(ctx, patient)
			return len(stored) == 0, err
		}
	}
	return false, nil
}

// registered returns what ADT messages say about a patient.
func registered(ctx context.Context, r *catalog.Reader, key catalog.PatientKey) (catalog.Traits, error) {
	stated, err := adt.Current(ctx, r, key)
	v := stated.Values
	return catalog.Traits{Name: v[dicom.PatientName], BirthDate: v[dicom.PatientBirthDate], Sex: v[dicom.PatientSex]}, err
}
