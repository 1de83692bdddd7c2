// Package history records how full and how busy the ring was, for the plots of the console.
//
// [Capacity] asks every node for its space once an hour, and keeps the sum of each site. Every node
// has its own copy of this history, so a site that is cut off can still show it. [Traffic] keeps
// this node's counters of the last day in memory, and adds those of the other nodes on request.
// Both hold a bounded number of samples, and neither holds patient data.
//
// # The file capacity.history
//
//	OSTCAPH 0x01 newline
//	{"sites": {SITE: [{"at", "used_bytes", "total_bytes"}, ...]}, "nodes": {ID: {"at", ...}}}
//	crc32c 0123abcd
//
// The points of a site are in the order of time. "nodes" has the last answer of each node. A node
// that finds the file damaged logs a warning and begins a new history.
package history
