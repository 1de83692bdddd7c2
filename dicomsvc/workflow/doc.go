// Package workflow keeps planned and performed work: the Modality Worklist (PS3.4 Annex K), Modality
// Performed Procedure Steps (Annex F) and Unified Procedure Steps (Annex CC), which DICOMweb calls
// workitems. It also fetches other systems' worklists and forwards performed steps to AEs.
//
// The door is [Service]. Each method that reads or changes work checks its principal,
// and keeps to that caller's issuer and view (scope.go). Reads show the present patient (patient.go).
//
// [Orders] says which orders a study fulfils, and [Arrivals] finishes those whose images have come.
//
// # Consistency
//
// A worklist item, a workitem or a subscription is one record of the catalog, changed by
// compare-and-set. A change needs a quorum, and of two performers who claim a workitem only one
// succeeds. Reads use the local catalog, so a node without a quorum still serves the worklist.
//
// A message of a performed step is journalled like an instance and needs no quorum. Reads merge the
// messages that wait in the backlog with those that the catalog has applied.
//
// An [Overlay] adds the HL7 orders that wait for the catalog.
//
// The Service's only state is a cache of the waiting messages, under its own mutex.
package workflow
