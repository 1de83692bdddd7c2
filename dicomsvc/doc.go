// Package dicomsvc composes the archive that every front end calls to store, find and read DICOM
// objects. Each job is a package below this one; [Open] connects them, and [Archive] offers the
// operations that check a principal.
//
// The edition of the standard meant by every citation in this module is DICOM 2024e.
//
// An Archive joins the replicated catalog, which knows what exists and where, with the blob store,
// which holds the bytes. Package ingest journals an object at two nodes. Package backlog then brings
// its entry to the catalog, and package seal turns quiet studies into erasure-coded packs. Packages
// query and retrieve answer from the local catalog and the backlog.
//
// # Invariants
//
//   - No catalog record without bytes: an instance is offered only after the fsync of its journal record,
//     a pack is recorded only after every shard was fsynced, read back and verified.
//   - No byte is freed before an applied Seal lists its version.
//   - Whole objects are checked as they leave: the last bytes are withheld if the check fails.
//   - Every call carries a Principal; who may do what is decided in package access and nowhere else.
//
// Front ends never see shards, journals or Raft. Package status chooses the status codes of both
// protocols. CONFORMANCE.md states what peers may rely on.
package dicomsvc
