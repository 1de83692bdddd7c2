// Package repair keeps every shard of every pack present and intact.
//
// A [Repairer] looks at the ring. It rebuilds the shards of lost nodes and disks, empties draining
// ones, and moves shards to emptier or safer places. A [Scrubber] looks at this node's disks. It
// reads every shard once a round, rebuilds damaged shards in place, and quarantines files that the
// catalog does not know.
//
// No method checks a principal. The caller must have done that.
//
// # Invariants
//
//   - Lost shards are rebuilt first, starting with the packs that have the fewest shards left.
//     Draining and rebalancing wait for them.
//   - A planned move never weakens a pack below its promise. The sealer replaces such a pack.
//   - A shard is written at its new place before the catalog records the move. The old file stays
//     until every live node has applied the move and the new holder is up.
//   - Outside a restore, a pack comes from the off-ring copy only if no returning node would help.
//   - A file is quarantined only after the local catalog has caught up with the ring.
//
// # Locking
//
// Both types are safe for concurrent use. Each has one mutex for the state that other goroutines
// reach, never held during I/O. All other state belongs to the goroutine of Run. The Scrubber's Run
// starts one reader for each disk, and waits for them.
package repair
