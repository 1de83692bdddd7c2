//go:build !linux

package direct

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func suits(vfs.File) bool            { return false }
func bypass(vfs.File)                {}
func truncate(vfs.File, int64) error { return errors.ErrUnsupported }
func same(a, b vfs.File) bool        { return false }
func hugePage() []byte               { return nil }
