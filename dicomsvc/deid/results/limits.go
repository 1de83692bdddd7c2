package results

const (
	// headerBytesMax bounds what is held of a result: everything before its pixel data, an
	// encapsulated document included.
	headerBytesMax = 256 << 20
	// inflatedBytesMax bounds a deflated result, as the parser bounds any deflated data set.
	inflatedBytesMax = 2 << 30
	// mapsCached is the most UID maps in memory. A map takes about 200 bytes for each instance.
	mapsCached = 16
)
