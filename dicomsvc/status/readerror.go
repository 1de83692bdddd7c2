package status

import (
	"errors"
	"fmt"

	"osteon/erasure"
	"osteon/erasure/compress"
	"osteon/erasure/journal"
	"osteon/raft/catalog"
)

// IsNotFound reports whether err wraps ErrNotFound or the catalog's error of that name.
func IsNotFound(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, catalog.ErrNotFound)
}

// FromRead wraps the error of a read from the blob store in its kind: ErrUnavailable or ErrCorrupt.
// It returns other errors, and nil, unchanged.
func FromRead(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, erasure.ErrUnavailable):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, erasure.ErrPackCorrupt), errors.Is(err, journal.ErrCorrupt), errors.Is(err, compress.ErrCorrupt):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	default:
		return err
	}
}
