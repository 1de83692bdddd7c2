package direct

import (
	"errors"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Reader is a file that is open for reading, and reads long ranges of it past the cache. It is safe for concurrent use until Close.
type Reader struct {
	vfs.File // whose reads go through the cache

	fs   vfs.FS
	name string
	once sync.Once
	bare vfs.File // the same file opened once more, at the first long read; nil: that could not be done
}

// Open opens a file for reading. Errors are those of fs. The caller closes it.
func Open(fs vfs.FS, name string) (*Reader, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	return &Reader{File: f, fs: fs, name: name}, nil
}

// Range returns the n bytes at off, fewer only at the end of the file, somewhere in buf. That is from Borrow or Alloc and has Slack more than n bytes.
func (r *Reader) Range(buf []byte, off int64, n int) ([]byte, error) {
	if n >= leastBytes {
		r.once.Do(r.openBare)
	}
	if n < leastBytes || r.bare == nil {
		return Range(r.File, buf, off, n)
	}
	skip := int(off - down(off))
	// os.File goes on behind a short read, at an offset that is not aligned: behind the end of a file the kernel says EOF before it looks at that.
	b, err := Range(r.bare, buf, down(off), up(skip+n))
	return b[min(skip, len(b)):min(skip+n, len(b))], err
}

// Range is Reader.Range for anything that can be read.
func Range(from io.ReaderAt, buf []byte, off int64, n int) ([]byte, error) {
	if r, ok := from.(*Reader); ok {
		return r.Range(buf, off, n)
	}
	n, err := from.ReadAt(buf[:n], off)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return buf[:n], err
}

func (r *Reader) openBare() {
	if !suits(r.File) {
		return
	}
	f, err := r.fs.Open(r.name)
	if err != nil { // it was removed meanwhile, or descriptors are short: what is open can be read all the same
		return
	}
	if !same(f, r.File) {
		_ = f.Close() // nothing was read
		return
	}
	bypass(f)
	r.bare = f
}

// Close is that of an io.Closer.
func (r *Reader) Close() error {
	r.once.Do(func() {})
	if r.bare == nil {
		return r.File.Close()
	}
	return errors.Join(r.bare.Close(), r.File.Close())
}
