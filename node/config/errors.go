package config

import "errors"

// The kinds of error that an admin's request ends with. The admin API carries them to the command
// line, which chooses its exit code by them.
var (
	// ErrNotFound means that the request names something that does not exist.
	ErrNotFound = errors.New("not found")
	// ErrRing means that the ring cannot answer now. The same request may succeed later.
	ErrRing = errors.New("ring unavailable")
	// ErrUsage means that the request itself is wrong.
	ErrUsage = errors.New("wrong request")
)
