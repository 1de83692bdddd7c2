// Package safety knows which losses the ring survives, and guards the changes that would weaken it.
//
// It has four doors:
//
//   - A [Policy] holds the targets: what new packs must survive, and the floor of Storage Commitment.
//   - An [Assessor] compares the catalog's placements with the live nodes: survive, whatif,
//     durability, and the preflight of a change.
//   - A [Driller] reads real studies without a site, and records a signed report.
//   - [Duties] cordons, drains and removes nodes, pauses sites, and moves the majority of votes.
//
// All four are safe for concurrent use and hold no lock. Their state is in the catalog, except for
// the Assessor's last count of the archive, which is replaced as a whole. A change is proposed with
// the version of the duties that it was assessed against, so the ring refuses it if another change
// came first. An operation proposes as its caller; only the Run loops propose as the system.
package safety
