//go:build long

package node

// JudgeTime turns on the checks of wall-clock time, which need a quiet machine (make speed).
const JudgeTime = true
