// Package cluster is the ring as one node sees it: which nodes are up, which node runs a shared
// task, how to propose a command, and how to wait until the local catalog is up to date.
//
// Services of the archive hold a [View] and know nothing else about Raft or gossip.
//
// # Waiting for the catalog
//
// The local catalog may lag behind the ring. [WaitCommitted] is the one function that closes the
// gap, and a [Barrier] binds it to a node. The methods of Barrier differ only in what they do when
// the ring does not answer:
//
//	Wait          fails; ctx is its only time limit
//	CatchUp       fails, at the latest after a timeout
//	TryCatchUp    gives up after a timeout; the caller goes on with the local catalog
//	AwaitCatchUp  retries, across leader elections, until ctx ends
//
// A store is acknowledged before the ring commits it, so a barrier does not cover it. [View.Gather]
// also waits for instances that other nodes have acknowledged.
//
// A View also leads to the node's jobs ([View.Run]) and to the ring's records ([View.Records]).
package cluster
