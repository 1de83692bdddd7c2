//go:build long

package gossip

// judgeTime turns on the checks of wall-clock time, which need a quiet machine (make speed).
const judgeTime = true
