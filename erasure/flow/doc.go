// Package flow is the scheduler of a node (P15). It orders the work on the lines between sites, on
// the disks and on the processor: first stores, then people, then everything else.
//
// Work carries its [Class] in its context. The parts of the scheduler read it there:
//
//   - [Scheduler.Wrap] paces the streams between sites. It keeps so few bytes of the lower classes
//     under way that the line's queue stays short, and holds background work to the site's limit.
//   - A [Disk] orders the reads of one disk.
//   - A [Pace] holds a background job to its rate, which may be lower while clients use the node.
//
// Raft, gossip and the second copies of stores are never paced. They come first because the queue
// is short, and because the lower classes back off when it grows.
//
// # Paced streams
//
// A paced stream is a stream of link.KindPaced that carries a stream of another kind. Nodes open it
// from edition 7 on. The opener begins with
//
//	version u8 = 1 | kind u8 | class u8
//
// Then both sides send frames:
//
//	op u8 | class u8 | active u8 | length u32, little-endian | payload
//
// Op 1 carries data. Op 2 has no payload, and acknowledges the oldest data frame once the receiver
// has read all of it. class is the present class of the opener's work. active has the bit
// 1 << c for each class c that has lately used the lines of the frame's sender.
// Nodes of one site send no acknowledgements.
package flow
