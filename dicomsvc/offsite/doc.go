// Package offsite keeps a copy of the archive outside the ring, in a bucket or a directory.
//
// The copy gets the first K shards of every pack, encrypted as they are on disk. Together with the
// keys from osteon backup, they are enough to read every sealed study. Each node runs one [Copier],
// which uploads the shards that the node holds.
//
// # Layout of the copy
//
//	ring            the marker: the ID of the ring and a random ID of this copy
//	shards/...      shard files, named as on a node's disk
//	gone/TIME-FILE  the ring has not needed shard FILE since Unix time TIME
//	backup/...      the continuous backup, which this package only checks
//
// # Invariants
//
//   - Shards are uploaded only to a place whose marker matches the catalog. An unmounted share or
//     the copy of another ring is left alone.
//   - A shard is verified before it is uploaded.
//   - A shard that the ring no longer needs stays for Policy.Keep. A shard of an erased study is
//     removed as soon as its lock allows.
//   - During a restore nothing is written or removed. Locks are renewed, except in a rehearsal.
//   - [Copier.Fallback] is the last source of a shard, for reads and for repair. Outside a restore
//     it serves only the packs that the catalog lists.
//
// # Locking
//
// [Copier.Run] has two loops: one copies and sweeps, and one checks the copy and renews locks. A
// mutex guards the status that they share. It is never held during I/O.
package offsite
