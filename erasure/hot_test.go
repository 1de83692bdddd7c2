package erasure

import (
	"errors"
	"testing"
)

// Hot copies take a fifth of the disk, or what was configured, and make room long before stores are refused.
func TestHotCopiesMakeRoom(t *testing.T) {
	t.Parallel()
	s := openStores(t, "a", testAck).nodes[0].Store
	for _, row := range []struct {
		free, total, configured, want int64
	}{
		{500, 1000, 0, 200}, {500, 1000, 300, 300}, {140, 1000, 0, 200}, {139, 1000, 0, 0}, {99, 1000, 300, 0}, {0, 0, 0, hotBytesUnknown >> 20},
		{10_000, 100_000, 0, 20_000}, {9999, 100_000, 0, 0},
	} {
		s.cfg.Journal.HotBytes = row.configured << 20
		s.cfg.Free = func() (free, total int64, err error) {
			if row.total == 0 {
				err = errors.New("not known")
			}
			return row.free << 20, row.total << 20, err
		}
		if got := s.HotAllowed() >> 20; got != row.want {
			t.Errorf("%d of %d MiB free, %d configured: hot copies may take %d, want %d", row.free, row.total, row.configured, got, row.want)
		}
	}
}
