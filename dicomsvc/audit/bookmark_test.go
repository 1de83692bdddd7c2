package audit

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestAStoredBookmarkKeepsItsMeaning(t *testing.T) {
	s := Open(Config{FS: vfs.NewMem(), Dir: "audit", Log: slog.New(slog.DiscardHandler)})
	defer s.Close()
	name, log := termOf("job"), termOf("")
	key := []byte("c" + string(name[:]) + string(log[:]))
	err := s.write(func(b *pebble.Batch) error {
		return b.Set(key, []byte("\x00\x00\x00\x00\x3B\x9A\xCA\x02"), nil)
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Bookmark("job"); !got.Equal(time.Unix(1, 2)) {
		t.Errorf("got %v, %v; want 1 s and 2 ns", got, err)
	}
}
