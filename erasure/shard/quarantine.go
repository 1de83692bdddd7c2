package shard

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/erasure/plant"
)

const (
	quarantineDir  = "quarantine"
	quarantineTime = "20060102T150405Z"
)

// Isolated is a file in quarantine.
type Isolated struct {
	Encode place.EncodeID
	Index  int
	At     time.Time // when it was put there, to the second
	Why    string    // one word
	Bytes  int64
	name   string
}

// Quarantine moves a shard file to DIR/quarantine, where no reader finds it, under a name that tells since when and why (one
// word of small letters), and fsyncs both directories. [ErrNotFound] when there is none.
func Quarantine(fs vfs.FS, dir string, encode place.EncodeID, index int, now time.Time, why string) error {
	at := locate(fs, dir, encode, index)
	if _, err := fs.Stat(at.path); absent(err) {
		return fmt.Errorf("quarantine shard %v: %w", at, ErrNotFound)
	}
	if err := quarantine(fs, at, now, why); err != nil {
		return fmt.Errorf("quarantine shard %v: %w", at, err)
	}
	return nil
}

func quarantine(fs vfs.FS, at location, now time.Time, why string) error {
	to := fs.PathJoin(at.dir, quarantineDir)
	if err := fs.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for n := range quarantinedMax { // two copies of a second are a second apart
		stamp := now.Add(time.Duration(n) * time.Second).UTC().Format(quarantineTime)
		free := fs.PathJoin(to, fmt.Sprintf("%s.%s.%s", fs.PathBase(at.path), stamp, why))
		if _, err := fs.Stat(free); err == nil && !plant.Is(plant.QuarantineOverwrites) {
			continue
		} else if err != nil && !absent(err) {
			return err
		}
		if err := fs.Rename(at.path, free); err != nil {
			return err
		}
		return syncDirs(fs, to, at.dir, at.leaf)
	}
	return errors.New("quarantine is full of copies of this shard: check the disk, and empty its quarantine directory")
}

// Quarantined lists what is in quarantine, the oldest first. Files that [Quarantine] did not put there are left out.
func Quarantined(fs vfs.FS, dir string) ([]Isolated, error) {
	names, err := fs.List(fs.PathJoin(dir, quarantineDir))
	if absent(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list quarantine: %w", err)
	}
	var list []Isolated
	for _, name := range names {
		one, ok := parseIsolated(name)
		if !ok {
			continue
		}
		info, err := fs.Stat(fs.PathJoin(dir, quarantineDir, name))
		if err != nil {
			return nil, fmt.Errorf("list quarantine: %w", err)
		}
		one.Bytes = info.Size()
		list = append(list, one)
	}
	slices.SortFunc(list, func(a, b Isolated) int {
		if c := a.At.Compare(b.At); c != 0 {
			return c
		}
		return strings.Compare(a.name, b.name)
	})
	return list, nil
}

// parseIsolated reads a file name that quarantine made.
func parseIsolated(name string) (Isolated, bool) {
	base, rest, _ := strings.Cut(name, suffix+".")
	stamp, why, ok := strings.Cut(rest, ".")
	encode, index, okName := parseName(base + suffix)
	at, err := time.Parse(quarantineTime, stamp)
	if !ok || !okName || err != nil {
		return Isolated{}, false
	}
	return Isolated{Encode: encode, Index: index, At: at, Why: why, name: name}, true
}

// PutBack gives a file in quarantine its place among the shards again. [ErrExists] when that is taken.
func PutBack(fs vfs.FS, dir string, i Isolated) error {
	at := locate(fs, dir, i.Encode, i.Index)
	if _, err := fs.Stat(at.path); err == nil {
		return fmt.Errorf("put shard %v back: %w", at, ErrExists)
	}
	from := fs.PathJoin(dir, quarantineDir)
	err := fs.MkdirAll(at.leaf, 0o700)
	if err == nil {
		err = fs.Rename(fs.PathJoin(from, i.name), at.path)
	}
	if err == nil {
		err = syncDirs(fs, at.leaf, at.middle, at.dir, from)
	}
	if err != nil {
		return fmt.Errorf("put shard %v back: %w", at, err)
	}
	return nil
}

// Discard deletes a file in quarantine.
func Discard(fs vfs.FS, dir string, i Isolated) error {
	from := fs.PathJoin(dir, quarantineDir)
	err := fs.Remove(fs.PathJoin(from, i.name))
	if err == nil {
		err = syncDirs(fs, from)
	}
	if err != nil {
		return fmt.Errorf("discard shard %v-%d in quarantine: %w", i.Encode, i.Index, err)
	}
	return nil
}
