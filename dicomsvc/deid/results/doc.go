// Package results files the objects that come back from a de-identified study, such as reports and
// segmentations, with the original patient and study.
//
// A [Service] is the [ingest.Refiler] of a node. It claims an object whose Study Instance UID or
// Patient ID is a pseudonym of this ring, and rewrites its header before a byte is stored. The
// pixel data stream through. The rewritten object depends only on the object and the catalog, so a
// result that is sent twice is a duplicate.
//
// A de-identified copy that comes back is not a result. It is stored under its pseudonym.
//
// The package has no state and no loop.
package results
