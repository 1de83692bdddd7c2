// Package ingest stores the objects that senders bring, by C-STORE or STOW-RS.
//
// [Service.Put] checks the principal, scans the data set as it streams into the journals, and hands
// the catalog entry to the backlog. Its [Outcome] tells the sender whether the object is new, a
// duplicate, or kept aside. [Service.Poison] lists the objects that made the node panic; after
// three panics, Put refuses such an object unread.
//
// # Invariants and locking
//
// Put succeeds only after the journals that the acknowledgement rule demands have synced the bytes.
// It needs no quorum, unless the acknowledgement also promises a catalog entry.
//
// Put compresses an object before the journals see it, so both copies are containers. Its size and
// its digest are those of the data set as it was received.
//
// Put never holds a whole object. It buffers the header only until it knows the study.
//
// Put overwrites nothing. Different content under a known SOP Instance UID becomes a further
// version, and quality control decides between them.
//
// The package has no loop. Its one lock guards the panic counts and is never held during I/O.
package ingest
