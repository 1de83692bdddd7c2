// Package replica keeps a copy of every node's audit log at every node, and verifies the copies.
//
//	k := replica.New(cfg)
//	go k.Run(ctx)
//	report, err := k.Verify(ctx)
//
// # Logs and checkpoints
//
// A node begins a new log at each start, named NODE.RANDOM. A node that was restored from an old
// copy of its disk therefore never writes a second version of a log. The node signs a checkpoint of
// its log before it sends new entries to anyone. Another node accepts entries only if they extend
// its replica and a checkpoint of the log's origin covers them. It does not matter who sent them.
//
// # Exchange
//
// A node pushes its new entries to all live nodes. It also compares its logs with those of each live
// node and fetches the missing entries: at a start, whenever a node comes or goes, and once a minute.
// The comparison spreads the logs of dead nodes and merges islands. Requests and answers are JSON
// over link.KindAudit. A node of an older release refuses that kind, and catches up after its upgrade.
//
// # Losses
//
// A node that receives entries of one of its own logs must have lost them. It records the loss in its
// current log before it takes them back. Verify reports the loss until an admin accepts it.
// A node that has signed two versions of a log reports a loss too, and keeps the records of both.
//
// # Formats
//
//	checkpoint  a link.Statement with the label "audit checkpoint 1" and the body LOG\nSIZE\nROOT\n
//	seal        JSON: a checkpoint, and the proofs that tie a shorter replica to it
//	piece       length u32 | seal | audit.Run
//	backup      "OSTAUDB\x01" | gzip of frames: the CAs in DER, then one piece in each frame
//	frame       length u32 | bytes
//
// Integers are little-endian.
package replica
