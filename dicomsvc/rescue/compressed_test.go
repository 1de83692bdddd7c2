package rescue

import (
	"bytes"
	"crypto/sha256"
	"testing"

	"osteon/erasure/compress"
)

// compressedVersion returns a version of several chunks. Its container names the digest of received.
func compressedVersion(t *testing.T, uid string, seed uint64, received func([]byte) [32]byte) version {
	t.Helper()
	v := newVersion(uid, seed, 1000)
	v.data = bytes.Repeat(v.data, 400)
	var stored bytes.Buffer
	w := compress.NewWriter(&stored)
	defer w.Close()
	if _, err := w.Write(v.data); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Finish(received(v.data)); err != nil {
		t.Fatal(err)
	}
	v.stored = stored.Bytes()
	return v
}

// A pack may mix plain and compressed instances. A damaged container costs only its own instance,
// and a rescue computes the SHA-256 even if the container's checks all pass.
func TestRescueDecodesContainers(t *testing.T) {
	t.Parallel()
	plain, good := newVersion("1.2.1.1", 1, 1000), compressedVersion(t, "1.2.1.2", 2, sha256.Sum256)
	damaged := compressedVersion(t, "1.2.1.3", 3, sha256.Sum256)
	damaged.stored[len(damaged.stored)/2] ^= 1
	other := compressedVersion(t, "1.2.1.4", 4, func(b []byte) [32]byte {
		digest := sha256.Sum256(b)
		digest[0] ^= 1 // as in the manifest of an altered version
		return digest
	})
	other.altered = true
	b := newBones(t)
	b.seal("1.2", plain, damaged, other, good)
	r := b.rescue(b.dirs[1:]...)
	compareFiles(t, written(t, b.fs, "out"), map[string]version{"1.2/1.2.1/1.2.1.1.dcm": plain, "1.2/1.2.1/1.2.1.2.dcm": good})
	if want := int64(len(plain.data) + len(good.data)); r.Instances != 2 || r.LostInstances != 2 || r.Bytes != want {
		t.Errorf("got %+v, want 2 instances of %d bytes, and 2 lost", r, want)
	}
}
