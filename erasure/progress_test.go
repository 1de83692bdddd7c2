package erasure

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/journal"
)

// trickle sends an object in three parts, a second apart, and returns all that the holder says.
func trickle(t *testing.T, version byte) []byte {
	data := bytes.Repeat([]byte{7}, 30_000)
	frames := appendFrames(journal.Key{1}, data, nil)
	frames[0] = version
	commit := frames[len(frames)-12:]
	binary.LittleEndian.PutUint64(commit, uint64(len(data)))
	binary.LittleEndian.PutUint32(commit[8:], crc32.Checksum(data, castagnoli))
	near, far := net.Pipe()
	go openStores(t, "a", testAck).nodes[0].serveAppend(t.Context(), &testStream{Conn: far})
	go func() {
		defer near.Close()
		for _, part := range [][]byte{frames[:6], frames[6:10_006], frames[10_006:20_006], frames[20_006:30_006], frames[30_006:]} {
			if _, err := near.Write(part); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Second)
		}
	}()
	var said bytes.Buffer
	if _, err := said.ReadFrom(near); said.Len() == 0 {
		t.Fatal(err)
	}
	return said.Bytes()
}

func TestReportsGolden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := trickle(t, appendVersion); !bytes.Equal(got, []byte{answerDurable, 0, 0}) {
			t.Errorf("a sender of version 1 hears % x, want the answer alone", got)
		}
		got := trickle(t, appendVersionReports)
		if want, err := os.ReadFile("testdata/append-v2.golden"); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %x, want %x, %v", got, want, err)
		}
	})
}
