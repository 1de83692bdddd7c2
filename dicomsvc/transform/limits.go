package transform

const (
	// rewriteKeepBytes is the largest object that is read once, and kept in memory, to be rewritten in another
	// transfer syntax; a CT slice has half of it.
	rewriteKeepBytes = 1 << 20
	// decodeKeepBytes is the largest native pixel data that are kept in memory when compressed ones were decoded, and not decoded a
	// second time to be sent: a mammogram has some 30 MiB.
	decodeKeepBytes = 32 << 20
)
