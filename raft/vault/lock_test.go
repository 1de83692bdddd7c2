package vault

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

var (
	firstLock  = &Lock{Label: []byte("first"), Key: Key{1}}
	secondLock = &Lock{Label: []byte("second"), Key: Key{2}}
)

func eitherLock(label []byte) (Key, error) {
	if key, err := firstLock.unlock(label); err == nil {
		return key, nil
	}
	return secondLock.unlock(label)
}

func openLocked(cfg Config, fs vfs.FS) (v *Vault, err error) {
	if cfg.Root, err = OpenLockedRootKeyFile(fs, "/root.key", eitherLock); err != nil {
		return nil, err
	}
	cfg.FS = fs
	return Open(cfg)
}

func rootFile(t *testing.T, fs vfs.FS) []byte {
	t.Helper()
	file, err := readFile(fs, "/root.key", lockedFileBytesMax)
	must(t, err)
	return file
}

// The move to a lock and each later epoch replace the root key, which is never in the file as it is.
func TestLockedRootKeyIsRenewed(t *testing.T) {
	fs := vfs.NewMem()
	v, reopenPlain := onDisk(t, fs)
	plain := rootFile(t, fs)
	must(t, v.Relock(firstLock))
	moved := rootFile(t, fs)
	number, err := v.Draw(0)
	must(t, err)
	v.Use(number)
	must(t, v.Forget(number))
	renewed := rootFile(t, fs)

	for i, copied := range [][]byte{plain, moved, renewed} {
		if opens, err := v.OpenedBy(copied); err != nil || opens != (i == 2) || !IsRootKeyFile(copied) {
			t.Errorf("copy %d of root.key: opens %t, %v", i, opens, err)
		}
	}
	if key := v.cfg.Root.(*rootKeyFile).key; bytes.Contains(renewed, key[:8]) {
		t.Error("the locked file shows the root key")
	}
	if _, err := reopenPlain(fs, 0); !errors.Is(err, ErrWrongRoot) {
		t.Errorf("without the lock's key: got %v, want ErrWrongRoot", err)
	}
	if _, err := OpenLockedRootKeyFile(fs, "/root.key", func([]byte) (Key, error) { return Key{9}, nil }); !errors.Is(err, ErrWrongRoot) {
		t.Errorf("with another key: got %v, want ErrWrongRoot", err)
	}
	again, err := openLocked(v.cfg, fs)
	must(t, err)
	if got := again.RootLabel(); !bytes.Equal(got, firstLock.Label) {
		t.Errorf("label after an epoch: got %q", got)
	}
}

// Whatever write a move ends at, the keys open after a power cut, and the move can be repeated.
func TestRelockIsInterrupted(t *testing.T) {
	for _, move := range [][2]*Lock{{nil, firstLock}, {firstLock, secondLock}, {firstLock, nil}} {
		for last, done := 0, false; !done; last++ {
			fs, ended := vfs.NewCrashableMem(), errors.New("ended")
			v, _ := onDisk(t, fs)
			must(t, v.Relock(move[0]))
			n := 0
			v.cfg.FS = errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() == errorfs.OpIsRead {
					return nil
				}
				if n++; n > last {
					return ended
				}
				return nil
			}))
			done = v.Relock(move[1]) == nil
			for _, kept := range []vfs.FS{fs.CrashClone(vfs.CrashCloneCfg{}), fs} {
				again, err := openLocked(v.cfg, kept)
				if err == nil {
					err = again.Relock(move[1])
				}
				if err == nil {
					again, err = openLocked(v.cfg, kept)
				}
				if err != nil {
					t.Fatalf("move %v, after %d writes: %v", move, last, err)
				}
				if again.MACKey() != v.MACKey() || (again.RootLabel() == nil) != (move[1] == nil) {
					t.Fatalf("move %v, after %d writes: other keys, or the label %q", move, last, again.RootLabel())
				}
			}
		}
	}
}

func TestLockedRootKeyGolden(t *testing.T) {
	golden, err := os.ReadFile("testdata/locked-root-1.key")
	must(t, err)
	if got := firstLock.encode(Key{7}); !bytes.Equal(got, golden) {
		t.Errorf("got %x, want %x", got, golden)
	}
	if key, _, err := decodeRoot(golden, eitherLock); err != nil || key != (Key{7}) {
		t.Errorf("the golden file gives another key, or %v", err)
	}
	long := &Lock{Label: make([]byte, labelBytesMax+1)}
	if _, err := CreateLockedRootKeyFile(vfs.NewMem(), "/root.key", rand.Reader, long); err == nil {
		t.Error("a label was accepted that is too long to be read again")
	}
}

func FuzzRootKeyFile(f *testing.F) {
	for _, lock := range []*Lock{nil, firstLock} {
		file := (&rootKeyFile{key: Key{7}, lock: lock}).encode()
		f.Add(file[:len(file)-checksumBytes])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		file := appendChecksum(bytes.Clone(body))
		if key, lock, err := decodeRoot(file, eitherLock); err == nil && lock != nil && !bytes.Equal(lock.encode(key), file) {
			t.Errorf("a changed file was accepted: %x", file)
		}
	})
}
