// Package backlog holds the instances and messages that this node has journalled and that the
// ring's catalog has not applied yet.
//
// A sender is acknowledged as soon as two journals have its object, with or without a quorum. From
// then on the [Queue] has three jobs:
//
//   - It offers the catalog entry to the ring, in batches, until the local catalog has applied it
//     ([Queue.Add], [Queue.JournalMessage], [Queue.Run]).
//   - It shows waiting instances to reads as if they were applied ([Queue.Reader] and its
//     variants), so both holders can read an instance at once.
//   - It keeps the journal in step with the catalog: it drops deleted records and fetches damaged
//     ones from their other holder ([Queue.SettleDeletions], [Upkeep]).
//
// # Life cycle
//
// Call [New], open the blob store with [Queue.HeldForPeer] as its callback, and call [Queue.Replay].
// Replay must return before Run starts and before any read. The queue has no durable state of its
// own: Replay rebuilds it from the journal.
//
// # Invariants and locking
//
// An acknowledged instance is in the queue, in the catalog, or in both, never in neither. Every
// reader therefore lists the waiting items before it takes the catalog's snapshot.
//
// Memory is bounded. The oldest entries stay in memory and are offered; later ones wait on disk and
// move up in order.
//
// The instances, the messages, the cached readers and the deletions each have their own lock. The
// lock of the instances is taken last.
package backlog
