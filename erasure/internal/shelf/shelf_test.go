package shelf

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
)

func openOn(fs vfs.FS, allowed int64) *Shelf {
	return Open(Config{FS: fs, Dir: "/cache", Allowed: func() int64 { return allowed }, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
}

func keyOf(n int) Key { return Key{place.PackID{byte(n)}, place.EncodeID{2}} }

func stream(key Key, from, to int64) (b []byte) {
	for at := from; at < to; at++ {
		b = append(b, byte(at%251)^key.Pack[0])
	}
	return b
}

// put counts the packs from 3 on as flood.
func (s *Shelf) put(key Key, from, to int64, isKept bool) {
	run, room := s.Claim(key, from, to, true)
	if copy(room, stream(key, from, to)); isKept {
		s.Keep(key, from, to, key.Pack[0] >= 3)
	}
	s.Publish(run, to)
	synctest.Wait()
}

// get returns the ready bytes from an offset on.
func (s *Shelf) get(key Key, at int64) []byte {
	spot := s.Find(key, at)
	if spot.Ready <= at {
		return nil
	}
	b := make([]byte, spot.Ready-at)
	s.Read(spot.Run, at, b)
	return b
}

const goldenName = "01000000000000000000000000000000-02000000000000000000000000000000-10-30-946684800.v1"

func TestFilesOfVersionOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		s := openOn(fs, 100)
		s.put(keyOf(1), 10, 30, true)
		s.Close()
		fs.Create("/cache/"+partName, "")
		s = openOn(fs, 100)
		defer s.Close()
		if names, _ := fs.List("/cache"); !slices.Equal(names, []string{goldenName}) || !bytes.Equal(s.get(keyOf(1), 12), stream(keyOf(1), 12, 30)) {
			t.Errorf("files %q with %v", names, s.get(keyOf(1), 12))
		}
	})
}

func TestTheLeastRecentlyUsedGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openOn(vfs.NewMem(), 200)
		defer s.Close()
		s.put(keyOf(1), 0, 100, true)
		s.put(keyOf(2), 0, 100, true)
		s.get(keyOf(1), 0)
		s.put(keyOf(3), 0, 100, true)
		s.put(keyOf(4), 0, 100, false)
		time.Sleep(2 * looseFor)
		for n, want := range map[int]int{1: 100, 2: 0, 3: 100, 4: 0} {
			if got := len(s.get(keyOf(n), 0)); got != want {
				t.Errorf("pack %d: %d bytes, want %d", n, got, want)
			}
		}
	})
}

func TestAFloodTakesOnlyAQuarterFromOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openOn(vfs.NewMem(), 1000)
		defer s.Close()
		s.put(keyOf(1), 0, 700, true)
		for n := range 100 {
			s.put(keyOf(3+n), 0, 20, true)
		}
		if len(s.get(keyOf(1), 0)) != 700 || len(s.get(keyOf(90), 0)) != 20 {
			t.Error("want the oldest pack, and the latest of the flood")
		}
	})
}

func TestAnyOrderOfUseGivesTheRightBytesWithinTheRoom(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			const allowed = 3000
			fs, random := vfs.NewMem(), rand.New(rand.NewPCG(seed, 0))
			s := openOn(fs, allowed)
			for range 300 {
				key, at := keyOf(random.IntN(4)), random.Int64N(2000)
				switch random.IntN(20) {
				case 0:
					s.Forget(key, at, at+300)
				case 1:
					s.Close()
					s = openOn(fs, allowed)
				case 2:
					time.Sleep(3 * time.Second)
				default:
					s.put(key, at, at+1+random.Int64N(500), random.IntN(3) > 0)
				}
				at = random.Int64N(2000)
				got, onDisk := s.get(key, at), int64(0)
				names, _ := fs.List("/cache")
				for _, name := range names {
					info, _ := fs.Stat("/cache/" + name)
					onDisk += info.Size()
				}
				if !bytes.Equal(got, stream(key, at, at+int64(len(got)))) || onDisk != s.Bytes() || onDisk > allowed {
					t.Fatalf("seed %d: wrong bytes, or %d on disk and %d counted", seed, onDisk, s.Bytes())
				}
			}
			s.Close()
		})
	}
}

func FuzzName(f *testing.F) {
	f.Add(goldenName)
	f.Fuzz(func(t *testing.T, name string) {
		if _, r, ok := parseName(name); ok && (r.From < 0 || r.To <= r.From) {
			t.Errorf("%q gives the range %d to %d", name, r.From, r.To)
		}
	})
}
