//go:build !long

package node

// JudgeTime is off: without the tag long, no test judges wall-clock time.
const JudgeTime = false
