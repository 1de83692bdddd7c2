package workflow

import (
	"context"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// about says what a change is about, for its audit record. Every field may be empty.
type about struct {
	object string // the UID of a step or a workitem, or a subscriber's title
	study  string
	set    *dicom.Dataset // names the patient and the study
}

func (a about) note(ctx context.Context, c *access.Call) {
	c.Object = a.object
	c.Show(ctx, a.study, catalog.PatientKey{})
	if a.set == nil {
		return
	}
	steps := a.set.Get(dicom.ScheduledStepAttributesSequence)
	if steps == nil || len(steps.Items) == 0 {
		c.ShowSet(ctx, a.set)
		return
	}
	patient := catalog.PatientKey{Issuer: a.set.String(dicom.IssuerOfPatientID), ID: a.set.String(dicom.PatientID)}
	for _, step := range steps.Items {
		c.Show(ctx, step.String(dicom.StudyInstanceUID), patient)
	}
}

// aboutWorkitem describes a stored workitem. The change itself reports one that cannot be read.
func (svc *Service) aboutWorkitem(ctx context.Context, uid string) about {
	a := about{object: uid}
	if record, err := svc.work(ctx, workitemTable, uid); err == nil && record != nil {
		if w, err := decodeWorkitem(uid, record.Body); err == nil {
			a.set = w.set
		}
	}
	return a
}
