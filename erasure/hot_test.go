package erasure

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/erasure/shard"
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

// The shard borrows the room of the images that it seals, and so takes the disk below its 5 %.
func TestASealPausesNoStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total, unsealed = 100_000_000, 9_000_000
		m := openStores(t, "a", Ack{Single: true})
		s := m.nodes[0].Store
		data, key, note := testObject(unsealed)
		if _, err := m.put(nil, data, key, note); err != nil {
			t.Fatal(err)
		}
		var free atomic.Int64
		free.Store(6_000_000)
		s.cfg.Free = func() (int64, int64, error) { return free.Load(), total, nil }
		sink, err := s.newLocalSink(s.cfg.Disk, shard.Header{
			Geometry: place.Geometry{K: 1}, CellBytes: cellBytesUsual, BlockBytes: blockBytesUsual,
		}, 1)
		if err != nil {
			t.Fatal(err)
		}
		for range 12 {
			if err := sink.WriteCell(t.Context(), make([]byte, cellBytesUsual)); err != nil {
				t.Fatal(err)
			}
			free.Add(-cellBytesUsual)
			if time.Sleep(time.Minute); s.Ready() != nil {
				t.Fatalf("with %d bytes free: %v", free.Load(), s.Ready())
			}
		}
		sink.Abort()
		if time.Sleep(time.Minute); s.Ready() == nil {
			t.Error("the journal still grows, although the room has not come back")
		}
	})
}
