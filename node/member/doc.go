// Package member makes a node a member of its ring. It owns the node's identity file, and opens
// the vault, the link, the catalog, the local index and Raft. It keeps the ring's voters in order
// and admits new nodes. It knows nothing of DICOM or shards.
//
// Create and Join fill an empty directory. Open opens it:
//
//	m, err := member.Open(cfg, env)
//	if err != nil { ... }
//	go m.Run(ctx, keeper.CatchUp)
//	err = m.Do(ctx, caller, command)
//
// The packages above read the ring through Topology and Catalog, and change it through Do. They
// answer other nodes through Handle. Recover and Follow revive a ring that has lost its majority.
//
// # Invariants
//
// A node does not vote until a majority of the voters has vouched that its directory is not an
// older copy (vouch.go, lineage.go). A node whose Raft log may have lost entries sets the log aside
// and returns as a new incarnation without a vote (return.go). A damaged database is set aside and
// rebuilt; it is deleted only after the node has caught up (fence.go).
//
// # Locking
//
// One mutex guards the identity, and is held while the file is written. Self and the reads of a
// Topology take no lock.
package member
