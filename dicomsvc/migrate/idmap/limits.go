package idmap

const (
	// BytesMax bounds a table. It holds about two million rows of two IDs.
	BytesMax = 64 << 20
	// titleLinesMax is how many lines may precede the header.
	titleLinesMax = 50
	// appliers is how many rows are proposed at once. Raft commits them together.
	appliers = 64
)
