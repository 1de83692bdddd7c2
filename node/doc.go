// Package node composes one Osteon node from the packages below it. It holds no logic of its own
// beyond the order in which they open, start and stop.
//
//	n, err := node.Open(cfg, config.Env{})
//	if err != nil { ... }
//	err = n.Serve(ctx) // drains and closes when ctx ends
//
// Run does both, and opens the node again after it has set a damaged database aside. Init creates
// a new ring; member.Join enrols a node in an existing one. OpenRemains reads the directory of a
// node that no longer runs.
//
// Open builds the jobs from the bottom up: member; safety, disks and keys; auth; the archive;
// listen, health and admin. A job that is built before the archive reaches it through functions.
// Serve stops the ports first, then the background loops, then the archive and the member.
package node
