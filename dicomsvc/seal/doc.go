// Package seal moves instances from the journals into erasure-coded packs.
//
// A [Sealer] seals a study once it is quiet, old or large, or at once on [Sealer.SealNow]. It
// reseals packs that survive too little or waste space, and after [Sealer.StartCompression] those
// that are not compressed. After [Sealer.SetDense] it makes the packs of old studies dense.
// It releases the journal records of sealed instances, and removes the
// shards of encodes that failed or were replaced. A [Warmer] does the reverse: it copies sealed
// studies back into the local journal, where they are fast to read.
//
// No method checks a principal. The caller must have done that.
//
// # Invariants
//
//   - The catalog records an encode before its first byte is written, so every shard has a record.
//   - A pack counts only once the catalog has applied its Seal, a compare-and-set. Any number of
//     nodes may seal the same study; all but one lose.
//   - An intact container enters a pack unchanged. A node that compresses does so with plain copies.
//   - A failed encode is never resumed. The next attempt has a new ID and a new key.
//   - A journal record is released only when a pack protects the instance at least as well.
//   - Sealing yields to senders, see urgency.
//
// # Locking
//
// Each loop of [Sealer.Run] owns its state. A semaphore bounds the concurrent encodes. The few sets
// that the loops share have a mutex each, which is never held during I/O.
package seal
