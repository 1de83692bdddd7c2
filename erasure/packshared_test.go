package erasure

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
)

func TestReadersOfAPackShareItsStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slice, slices = 530_000, 6
		m := openStores(t, "abcd", testAck)
		ref, _ := m.sealPack(place.Geometry{K: 1, M: 2}, slices*slice)
		want, reader := randomBytes(7, slices*slice), m.nodes[3]
		streams := func() (n int) {
			for _, holder := range m.nodes {
				holder.mu.Lock()
				n += holder.opened
				holder.mu.Unlock()
			}
			return n
		}
		// read reads one slice, says how many streams that took, and only then closes the pack of the slice before.
		var before *SealedPack
		read := func(i int) int {
			opened := streams()
			pack, err := reader.OpenShared(t.Context(), ref)
			if err != nil {
				t.Fatal(err)
			}
			var got bytes.Buffer
			if err := pack.CopyRange(t.Context(), &got, int64(i*slice), slice); err != nil || !bytes.Equal(got.Bytes(), want[i*slice:][:slice]) {
				t.Errorf("slice %d is not as it was sealed: %v", i, err)
			}
			if before != nil {
				before.Close()
				before.Close() // counts once
			}
			before = pack
			return streams() - opened
		}
		for i, step := range []struct {
			why     string
			change  func()
			streams int
		}{
			{"the first", func() {}, 1},
			{"the second", func() {}, 0},
			{"the third", func() {}, 0},
			{"a shard has moved", func() { ref.Generation++ }, 1},
			{"the pack was opened long ago", func() { time.Sleep(2 * sharedFor) }, 1},
			{"nobody has it open", func() { before.Close() }, 1},
		} {
			step.change()
			if got := read(i); got != step.streams {
				t.Errorf("%s: %d streams opened, want %d", step.why, got, step.streams)
			}
		}
		before.Close()
		if left := len(reader.cache.open); left > 0 {
			t.Errorf("%d packs are open and nobody reads", left)
		}
	})
}
