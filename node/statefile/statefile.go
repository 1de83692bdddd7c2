// Package statefile reads and writes the small files in which a node keeps its own state, such as
// its identity and the marks on its disks. A write replaces the whole file and survives a crash.
// A file may carry a checksum:
//
//	MAGIC LINE
//	BODY
//	crc32c 0123abcd
package statefile

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Summed returns the body between a magic line, which ends with a newline, and the checksum of
// both.
func Summed(magic string, body []byte) []byte {
	out := append(append([]byte(magic), body...), '\n')
	return fmt.Appendf(out, "crc32c %08x\n", crc32.Checksum(out, castagnoli))
}

// Unsummed returns the body from the output of Summed. ok is false if raw is damaged.
func Unsummed(magic string, raw []byte) (body []byte, ok bool) {
	body, _ = bytes.CutPrefix(raw, []byte(magic))
	body = body[:max(0, bytes.LastIndex(body, []byte("\ncrc32c ")))]
	return body, bytes.Equal(bytes.TrimSpace(raw), bytes.TrimSpace(Summed(magic, body)))
}

// Write replaces the file at path: temporary name, fsync, rename, fsync of the directory.
func Write(fs vfs.FS, path string, content []byte) (err error) {
	temp := path + ".tmp"
	f, err := fs.Create(temp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, werr := f.Write(content)
	serr := f.Sync()
	if err := errors.Join(werr, serr, f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(temp, path); err != nil {
		return err
	}
	return SyncDir(fs, fs.PathDir(path))
}

// SyncDir makes the names in a directory durable.
func SyncDir(fs vfs.FS, path string) error {
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Read returns the first max bytes of the file at path.
func Read(fs vfs.FS, path string, max int64) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, max))
}

// Exists reports whether there is a file or directory at path.
func Exists(fs vfs.FS, path string) bool {
	_, err := fs.Stat(path)
	return err == nil
}
