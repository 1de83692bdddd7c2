// Package load measures how busy a node is, and slows background work down while clients use it.
//
// The paths that store and read report to one [Meter]. A background job asks the Meter for a
// [Pace], or a [SealPace] for sealing, and calls Wait before each piece of work.
//
// A Meter holds only atomic counters, so reporting never blocks a store or a read.
package load
