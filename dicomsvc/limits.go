package dicomsvc

import "time"

const (
	// StaleAfter is how far a node is behind the ring when its answers say so. An election takes a
	// tenth of that time.
	StaleAfter = 10 * time.Second
)
