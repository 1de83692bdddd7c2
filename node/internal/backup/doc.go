// Package backup keeps the continuous backup of a ring: every row of the catalog, the audit log and the
// keys. A Keeper writes it, and Open reads it.
//
// A backup consists of generations. The first step of a generation holds everything, and each later step
// holds what has changed. No file is ever changed. The layout is the same in a node's directory and in
// the off-ring copy:
//
//	backup/node                      a copy of the node's identity file; not in the off-ring copy
//	backup/TIME-RING-EPOCH-KEYS/     a generation, with its ring epoch and its oldest key epoch
//	    keys-TIME-TAG-SUM.age        the key bundle, encrypted with age for the recovery keys
//	    STEP-TIME-N.more             a part of a step
//	    STEP-TIME-N.last             the last part, without which the step does not count
//
// The parts of a step form one age file. The vault wraps its key and binds it to the step's name. So a
// node can read its own backup, and destroying a key epoch makes its generations unreadable.
//
//	step = zstd("OSTBACK" 0x01 | length v | Head as JSON | row... | 0 | audit backup, or nothing)
//	row  = length v | key | length+1 v, or 0 for a removed row | value
package backup

import "time"

// Dir is the folder of the backup, beside shards/.
const Dir = "backup"

// ClockMargin covers the difference between ring time and the clock of the node that wrote a backup.
const ClockMargin = time.Minute

const (
	// every is the time between two steps.
	every = 20 * time.Second
	// kept is how long a generation stays after the next one has begun.
	kept = 30 * 24 * time.Hour
	// A generation ends when its changes outweigh its first step, but it lasts at least generationMin. It
	// also ends after stepsMax steps.
	generationMin = 24 * time.Hour
	stepsMax      = 200_000
	// trailKept is how long each node can continue the generation in the off-ring copy.
	trailKept = 24 * time.Hour
	// auditPause is the time between two attempts at an audit log that cannot be read.
	auditPause = 10 * time.Minute
	// tidyEvery is the time between two listings of a backup.
	tidyEvery = time.Hour
	// sizesEvery is the distance between the steps whose head names every audit log.
	sizesEvery = 256

	partBytes     = 8 << 20
	fieldBytesMax = 64 << 20
	windowBytes   = 1 << 20
)
