package fhir

import (
	"iter"
	"time"
)

const (
	endpointID  = "dicom-web"
	endpointRef = "Endpoint/" + endpointID
)

var wadoRS = coding{"http://terminology.hl7.org/CodeSystem/endpoint-connection-type", "dicom-wado-rs", "DICOM WADO-RS"}

type endpoint struct {
	head
	Status          string    `json:"status"`
	ConnectionType  coding    `json:"connectionType"`
	Name            string    `json:"name"`
	PayloadType     []concept `json:"payloadType"`
	PayloadMimeType []string  `json:"payloadMimeType"`
	Address         string    `json:"address"`
}

// findEndpoints yields the one Endpoint: DICOMweb, at the address that the client has used.
func (q *request) findEndpoints(c criteria) iter.Seq2[match, error] {
	return func(yield func(match, error) bool) {
		if c.admits("_id", "", endpointID) && c.admitsAny("connection-type", wadoRS) &&
			c.admits("status", "http://hl7.org/fhir/endpoint-status", "active") {
			yield(match{build: q.buildEndpoint}, nil)
		}
	}
}

func (q *request) buildEndpoint() (resource, error) {
	return resource{ref: endpointRef, body: endpoint{
		head: headOf("Endpoint", endpointID, time.Time{}), Status: "active", Name: "Osteon DICOMweb", Address: q.dicomweb,
		ConnectionType: wadoRS,
		PayloadType:    []concept{{Text: "DICOM"}}, PayloadMimeType: []string{"application/dicom"},
	}}, nil
}
