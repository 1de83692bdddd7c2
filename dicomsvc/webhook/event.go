package webhook

import (
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
)

// An event is the body of a request, in the layout that Standard Webhooks recommends.
type event struct {
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Data      study     `json:"data"`
}

type study struct {
	Route      string   `json:"route"`
	Profile    string   `json:"deidentified_by,omitempty"`
	Study      string   `json:"study_instance_uid"`
	Series     []string `json:"series_instance_uids"`
	Modalities []string `json:"modalities"`
	Instances  int      `json:"instances"`
	Accession  string   `json:"accession_number,omitempty"`
	Patient    *patient `json:"patient,omitempty"`
}

type patient struct {
	ID     string `json:"id"`
	Issuer string `json:"issuer,omitempty"`
	Name   string `json:"name"`
}

// newEvent describes a stable study by its UIDs, as uid gives them.
func newEvent(job dispatch.Job, uid func(string) string) event {
	data := study{
		Route: job.Item.Route, Profile: job.Item.Profile, Study: uid(job.Item.Study), Series: []string{},
		Modalities: append([]string{}, job.Study.Modalities...), Instances: len(job.Instances),
	}
	seen := map[string]bool{}
	for _, in := range job.Instances {
		if !seen[in.SeriesInstanceUID] {
			seen[in.SeriesInstanceUID] = true
			data.Series = append(data.Series, uid(in.SeriesInstanceUID))
		}
	}
	slices.Sort(data.Series)
	return event{Type: "study.stable", Timestamp: job.Queued.UTC(), Data: data}
}

// addNames adds the patient and the accession number from a header of the study.
func (e *event) addNames(job dispatch.Job, header *dicom.Dataset) {
	key := job.Study.PatientKey
	e.Data.Patient = &patient{ID: key.ID, Issuer: key.Issuer, Name: header.String(dicom.PatientName)}
	e.Data.Accession = header.String(dicom.AccessionNumber)
}
