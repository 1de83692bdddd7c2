package catalog

import (
	"context"
	"encoding/binary"
	"fmt"
)

// This file tells key tables and rescues what was deleted.

// DeadVersions returns how many versions were deleted from each pack, by the pack's number. It
// leaves out the packs without a deletion.
func DeadVersions(ctx context.Context, r *Reader) (map[uint32]int, error) {
	counts := map[uint32]int{}
	return counts, r.read(ctx, func(v *view) error {
		prefix := keyOf(tableDead)
		return v.walk(prefix, after(prefix), func(key, value []byte) (bool, error) {
			if len(key) != len(keyDead(0)) {
				return false, fmt.Errorf("%w key of a pack's deleted versions", ErrMalformed)
			}
			dead, err := decodeDead(value)
			counts[binary.BigEndian.Uint32(key[len(prefix):])] = dead.Versions
			return true, firstError(err, ctx.Err())
		})
	})
}

// TombstoneOf is Catalog.UIDHash for the catalog of a reader.
func TombstoneOf(r *Reader, uid string) [32]byte { return r.catalog.UIDHash(uid) }
