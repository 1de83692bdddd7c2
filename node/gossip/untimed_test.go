//go:build !long

package gossip

// judgeTime is off: without the tag long, no test judges wall-clock time.
const judgeTime = false
