package shard

import (
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
)

const (
	suffix     = ".shard"
	tempSuffix = ".tmp"
)

// location is where the file of a shard is.
type location struct {
	dir, middle, leaf, path string
	encode                  place.EncodeID
	index                   int
}

func locate(fs vfs.FS, dir string, encode place.EncodeID, index int) location {
	name := hex.EncodeToString(encode[:])
	middle := fs.PathJoin(dir, name[:2])
	leaf := fs.PathJoin(middle, name[2:4])
	return location{dir, middle, leaf, fs.PathJoin(leaf, fmt.Sprintf("%s-%d%s", name, index, suffix)), encode, index}
}

func (l location) temp() string { return l.path + tempSuffix }

// String names the shard for messages.
func (l location) String() string { return fmt.Sprintf("%v-%d", l.encode, l.index) }

// parseName reads a file name that locate made.
func parseName(name string) (place.EncodeID, int, bool) {
	base, ok := strings.CutSuffix(name, suffix)
	hexID, num, found := strings.Cut(base, "-")
	if !ok || !found || len(hexID) != 32 {
		return place.EncodeID{}, 0, false
	}
	raw, err := hex.DecodeString(hexID)
	index, errNum := strconv.Atoi(num)
	if err != nil || errNum != nil || index < 0 || index > indexMax || strconv.Itoa(index) != num {
		return place.EncodeID{}, 0, false
	}
	return place.EncodeID(raw), index, true
}

// NameOf reads the name of a shard file, without its directory; false for one of anything else.
func NameOf(file string) (Name, bool) {
	encode, index, ok := parseName(file)
	return Name{encode, index}, ok
}

// Entry is a shard file as [List] finds it.
type Entry struct {
	// Pack is zero when the header cannot be read; Err says why.
	Pack   place.PackID
	Encode place.EncodeID
	Index  int
	Bytes  int64
	Err    error
}

// List yields every shard file under dir in order of name, reading each header and trailer. A file
// that cannot be opened as a shard is yielded with Err ([CorruptError] and others); an error of
// the walk itself comes with a zero Entry and ends it. Quarantined and unfinished files are left out.
func List(fs vfs.FS, dir string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		walk(fs, dir, func(leaf, name string, err error) bool {
			if err != nil {
				return yield(Entry{}, fmt.Errorf("list shards: %w", err))
			}
			encode, index, ok := parseName(name)
			if !ok {
				return true
			}
			return yield(describe(fs, dir, encode, index), nil)
		})
	}
}

// Name names a shard.
type Name struct {
	Encode place.EncodeID
	Index  int
}

// Names returns the shard files of the encodes whose IDs begin with the byte first, in order, without opening any.
func Names(fs vfs.FS, dir string, first byte) (names []Name, err error) {
	middle := fs.PathJoin(dir, hex.EncodeToString([]byte{first}))
	if _, err := fs.Stat(middle); absent(err) {
		return nil, nil
	}
	walkBelow(fs, middle, func(_, file string, walkErr error) bool {
		err = walkErr
		if encode, index, ok := parseName(file); ok {
			names = append(names, Name{encode, index})
		}
		return err == nil
	})
	if err != nil {
		return nil, fmt.Errorf("list shards: %w", err)
	}
	return names, nil
}

// Path returns where the file of a shard is.
func Path(fs vfs.FS, dir string, encode place.EncodeID, index int) string {
	return locate(fs, dir, encode, index).path
}

// Exists reports whether there is a file of that shard. It does not look into it.
func Exists(fs vfs.FS, dir string, encode place.EncodeID, index int) (bool, error) {
	_, err := fs.Stat(locate(fs, dir, encode, index).path)
	if absent(err) {
		return false, nil
	}
	return err == nil, err
}

// describe opens a file only to read what its header says.
func describe(fs vfs.FS, dir string, encode place.EncodeID, index int) Entry {
	e := Entry{Encode: encode, Index: index}
	r, err := openAny(fs, dir, encode, index)
	if err != nil {
		e.Err = err
		return e
	}
	e.Pack = r.h.Pack
	e.Bytes = r.h.Shape().FileBytes()
	e.Err = r.Close()
	return e
}

// walk calls visit for every file two levels below dir. visit returns false to stop.
func walk(fs vfs.FS, dir string, visit func(leaf, name string, err error) bool) {
	top, err := fs.List(dir)
	if err != nil {
		if !absent(err) {
			visit("", "", err)
		}
		return
	}
	slices.Sort(top)
	for _, a := range top {
		if isFan(a) && !walkBelow(fs, fs.PathJoin(dir, a), visit) {
			return
		}
	}
}

// walkBelow is walk for one of the directories of dir. It reports whether to go on.
func walkBelow(fs vfs.FS, middle string, visit func(leaf, name string, err error) bool) bool {
	mid, err := fs.List(middle)
	if err != nil {
		visit("", "", err)
		return false
	}
	slices.Sort(mid)
	for _, b := range mid {
		if !isFan(b) {
			continue
		}
		leaf := fs.PathJoin(middle, b)
		names, err := fs.List(leaf)
		if err != nil {
			visit("", "", err)
			return false
		}
		slices.Sort(names)
		for _, name := range names {
			if !visit(leaf, name, nil) {
				return false
			}
		}
	}
	return true
}

func isFan(name string) bool {
	_, err := hex.DecodeString(name)
	return len(name) == 2 && err == nil
}

// Unfinished yields the shards under dir that have a file which was begun and neither committed nor aborted: one that is being written, or that a
// crash left. It lists every directory, up to 65,536. An error, that of ctx too, ends it.
func Unfinished(ctx context.Context, fs vfs.FS, dir string) iter.Seq2[Name, error] {
	return func(yield func(Name, error) bool) {
		walk(listsUntil{fs, ctx}, dir, func(_, file string, err error) bool {
			if err != nil {
				yield(Name{}, fmt.Errorf("list unfinished shards: %w", err))
				return false
			}
			base, temp := strings.CutSuffix(file, tempSuffix)
			name, ok := NameOf(base)
			return !temp || !ok || yield(name, nil)
		})
	}
}

// listsUntil is a file system that lists no directory once a context has ended.
type listsUntil struct {
	vfs.FS
	ctx context.Context
}

func (l listsUntil) List(dir string) ([]string, error) {
	if err := l.ctx.Err(); err != nil {
		return nil, err
	}
	return l.FS.List(dir)
}

// RemoveUnfinished removes the unfinished file of a shard, which nobody may be writing. None is no error.
func RemoveUnfinished(fs vfs.FS, dir string, name Name) error {
	at := locate(fs, dir, name.Encode, name.Index)
	if err := fs.Remove(at.temp()); err != nil && !absent(err) {
		return fmt.Errorf("remove unfinished shard %v: %w", at, err)
	}
	return nil
}

// Remove deletes a shard file and fsyncs its directory. [ErrNotFound] when there is none, which is durable then too:
// an earlier removal may have ended between the two.
func Remove(fs vfs.FS, dir string, encode place.EncodeID, index int) error {
	at := locate(fs, dir, encode, index)
	err := fs.Remove(at.path)
	gone := absent(err)
	if gone || err == nil {
		err = syncDirs(fs, at.leaf)
	}
	switch {
	case gone && (err == nil || absent(err)): // without a directory there never was a file
		return fmt.Errorf("remove shard %v: %w", at, ErrNotFound)
	case err != nil:
		return fmt.Errorf("remove shard %v: %w", at, err)
	}
	return nil
}
