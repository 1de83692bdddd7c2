// Package notify lets one node at a time call an AE on behalf of the ring, with retries.
//
// A task, which the catalog calls an errand, is named work for one AE, such as reporting its
// commitments. The set of live nodes decides which node runs it. If two nodes both claim a task,
// the catalog settles it: [Runner.Do] commits a record before it calls anybody, and another with
// the result. A node without a quorum cannot commit, so it calls nobody.
//
// A [Feed] builds on tasks. [Runner.Follow] sends its entries to each subscribed AE in order, at
// least once. A newly subscribed AE starts at the end of the feed. A [Subscription] puts the entries
// into the outgoing queue instead, where people can list, retry and cancel them.
//
// The Runner's mutex guards its maps only, and is never held across I/O.
package notify
