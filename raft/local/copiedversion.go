package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"osteon/erasure/place"
)

// A CopiedVersion identifies the version of an object in the off-ring copy that holds a shard.
type CopiedVersion struct{ ID, ETag string }

// copiedVersionKey is a key of its own, so releases that know only SetCopied's record ignore it.
func copiedVersionKey(encode place.EncodeID, index int) []byte {
	return append(copiedKey(encode, index), 'v')
}

// SetCopiedVersion is SetCopied, and also records the version that holds the shard. A zero time
// records that the version has vanished.
func (d *DB) SetCopiedVersion(encode place.EncodeID, index int, to uint64, at time.Time, v CopiedVersion) error {
	seen := binary.LittleEndian.AppendUint64([]byte{recordVersion}, to)
	version := fmt.Appendf(nil, "%s%s\x00%s", seen, v.ID, v.ETag)
	seen = binary.LittleEndian.AppendUint64(seen, uint64(unixNano(at)))
	return d.write(func(b *pebble.Batch) error {
		return errors.Join(b.Set(copiedKey(encode, index), seen, nil), b.Set(copiedVersionKey(encode, index), version, nil))
	})
}

// CopiedVersion returns the version recorded for a shard in the off-ring copy to, and whether there
// is such a record.
func (d *DB) CopiedVersion(encode place.EncodeID, index int, to uint64) (v CopiedVersion, ok bool, err error) {
	value, err := d.get(copiedVersionKey(encode, index))
	switch {
	case errors.Is(err, ErrNotFound):
		return v, false, nil
	case err != nil:
		return v, false, err
	case len(value) < 10 || value[0] != recordVersion:
		return v, false, fmt.Errorf("%w: version of a copied shard", ErrFormat)
	case binary.LittleEndian.Uint64(value[1:]) != to:
		return v, false, nil
	}
	v.ID, v.ETag, _ = strings.Cut(string(value[9:]), "\x00")
	return v, true, nil
}
