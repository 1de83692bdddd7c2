// Package config holds what every part of a node is given: the admin's settings, the seams to the
// machine, and the kinds of error that the command line tells apart.
//
// Config is the configuration file. Call Fill, then Validate, and treat the value as read-only from
// then on. Validate reads no files, and reports every fault at once. AE describes a DICOM peer, in
// the file and in the admin API alike. Token is the word with which a new node joins a ring.
//
// Env holds the file system, clock, randomness and network. Tests replace them, and Env.Filled
// supplies the real ones for the rest.
//
// The package has no state and starts no goroutine.
package config
