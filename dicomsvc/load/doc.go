// Package load measures how busy a node is.
//
// The paths that store and read report to one [Meter], which passes that on to the node's
// flow.Scheduler. It holds only atomic counters for them, so reporting never blocks a store or a read.
package load
