//go:build long

package dicomsvc_test

// judgeTime turns on the checks of wall-clock time, which need a quiet machine (make speed).
const judgeTime = true

// fullSize runs the largest tests at the size that their names and comments state.
const fullSize = true
