package term

import "errors"

// The kinds of error for which a command has an exit code of its own.
var (
	ErrUsage  = errors.New("usage")
	ErrPartly = errors.New("done in part")
)
