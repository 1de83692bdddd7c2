package dicomsvc

import "time"

const (
	// StaleAfter is how long a node has not heard of the rest of the ring when its answers say so: an election takes a tenth of it.
	StaleAfter = 10 * time.Second
)
