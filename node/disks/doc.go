// Package disks manages the life cycle of a node's shard disks: add, fail, return and retire.
//
// The node calls [Manager.Use] when its store has opened, and then
// [Manager.Run]. Admins list, add, retire and locate disks through the [Manager]. [LoseDisk] works
// on a stopped node.
//
// Three records describe a disk: its entry in DIR/node, the mark file on the disk, and the ring's
// record in the catalog. The node changes its own entry first, and Run retries until the catalog
// agrees. A retired disk is emptied only if its mark names this node and this disk.
//
// A disk that is unmounted, read-only or too slow at the start is gone. The ring records it as
// failed at once, so no promise relies on its shards. Repair waits for a grace, and every pass
// tries the disk again.
//
// One pass over the disks runs at a time, and it may wait for the ring. Room, Rooms and the metrics
// read the result of the last pass and never wait for a pass.
package disks
