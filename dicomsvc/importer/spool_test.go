package importer

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSpoolIsEncryptedAndReadsAnyRange(t *testing.T) {
	const secret = "Doe^Jane 19700101 "
	plain := bytes.Repeat([]byte(secret), 2*memoryBytesMax/len(secret))
	cfg := &Config{FS: vfs.NewMem(), Dir: "tmp", Rand: rand.NewChaCha8([32]byte{})}
	s := &spool{cfg: cfg, source: iotest.HalfReader(bytes.NewReader(plain))}
	random := rand.New(rand.NewPCG(26, 0))
	for range 200 {
		off := random.IntN(len(plain))
		got := make([]byte, 1+random.IntN(200_000))
		want := plain[off:min(len(plain), off+len(got))]
		n, err := s.ReadAt(got, int64(off))
		if !bytes.Equal(got[:n], want) || (err == io.EOF) != (n < len(got)) {
			t.Fatalf("ReadAt(%d bytes at %d) = %d, %v, or wrong bytes", len(got), off, n, err)
		}
	}
	f, err := cfg.FS.Open(s.path)
	if err != nil {
		t.Fatal(err)
	}
	stored, _ := io.ReadAll(f)
	if f.Close(); len(stored) == 0 || bytes.Contains(stored, []byte("Doe^Jane")) {
		t.Errorf("the file of %d bytes is empty or holds plain text", len(stored))
	}
	s.close()
	if left, _ := cfg.FS.List(cfg.Dir); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func TestSpoolDoesNotKeepTheRest(t *testing.T) {
	plain := bytes.Repeat([]byte("0123456789"), memoryBytesMax)
	s := &spool{source: bytes.NewReader(plain)} // without a file system, so a file would panic
	s.pull(100)
	if got, err := io.ReadAll(s.rest(7)); err != nil || !bytes.Equal(got, plain[7:]) || s.size > spoolStepBytes {
		t.Errorf("got %d bytes, %v, and kept %d", len(got), err, s.size)
	}
}
