// Package commitment is the SCP side of Storage Commitment (PS3.4 Annex J).
//
// [Service.Accept] writes a request to two journals, and the ring learns of it soon after. The node
// that accepted the request owns it while that node is up; then another node takes over. The owner
// asks for the request's studies to be sealed ([Service.Wants]), and reports once every instance
// is decided.
//
// An instance is committed only if it is in a sealed pack, the pack's manifest lists it with the
// catalog's digest, and the pack survives [Service.Floor] on the nodes that are up.
//
// One mutex guards the maps of requests. The progress of a request belongs to Run, or to the task
// that is reporting to its AE.
package commitment
