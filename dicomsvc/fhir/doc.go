// Package fhir serves the archive as a read-only FHIR R4 server, in JSON.
//
// The package stores nothing. It builds each resource from the catalog when a client asks:
//
//	resource          source                      id
//	ImagingStudy      a study                     the Study Instance UID
//	Patient           a patient ID and its issuer see patientID
//	DiagnosticReport  a report in a study         see report
//	Endpoint          the DICOMweb service        dicom-web
//
// The table in kinds.go lists the resource types with their search parameters. Routing, the check
// of parameters and the CapabilityStatement all read that table.
//
// Each request is one call of the access.Guard, which names the studies and patients of the answer.
// Studies are found through query.Service, so the caller's limits apply as in any other search.
package fhir
