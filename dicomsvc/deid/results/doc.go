// Package results files the objects that come back from a de-identified study, such as reports and
// segmentations, with the original patient and study.
//
// A [Service] is the [ingest.Refiler] of a node. It claims an object whose Study Instance UID or
// Patient ID is a pseudonym of this ring, and rewrites its header before a byte is stored. The
// pixel data stream through. A result that is sent twice is rewritten to the same bytes, so it is
// stored once.
//
// A de-identified copy that comes back is not a result. It is stored under its pseudonym.
//
// The package has no loop. Its only state is a small cache of UID maps.
package results
