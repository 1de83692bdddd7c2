//go:build !long

package dicomsvc_test

// judgeTime is off: without the tag long, no test judges wall-clock time.
const judgeTime = false

// fullSize is off: without the tag long, the largest tests run at a fraction of their size.
const fullSize = false
