package workflow

import (
	"context"
	"math"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// ExpectedPatients returns each patient on the worklist once, by start date. It serves the ring's
// own background work, so it checks no permission and writes no audit record.
func (svc *Service) ExpectedPatients(ctx context.Context) (patients []catalog.PatientKey, err error) {
	return svc.SomeExpectedPatients(ctx, nil, math.MaxInt)
}

// SomeExpectedPatients is ExpectedPatients up to a limit. If ids names any Patient IDs, it may leave
// out the patients who have none of them.
func (svc *Service) SomeExpectedPatients(ctx context.Context, ids []string, limit int) (patients []catalog.PatientKey, err error) {
	seen := map[catalog.PatientKey]bool{}
	err = svc.worklist(ctx, &scope{resolver: svc.newResolver(), ids: ids}, nil, catalog.Extended{}, func(item *dicom.Dataset) bool {
		key := catalog.PatientKey{Issuer: item.String(dicom.IssuerOfPatientID), ID: item.String(dicom.PatientID)}
		if key.ID != "" && !seen[key] {
			seen[key], patients = true, append(patients, key)
		}
		return len(patients) < limit
	})
	return patients, err
}
