package media

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// A Scratch holds the unpacked content of one archive. It starts empty, and Write appends. After
// the last Write, it must allow concurrent reads. It must not put plaintext on a disk.
type Scratch interface {
	io.Writer
	io.ReaderAt
}

// List is Unpack without a Scratch.
func List(name string, r io.ReaderAt, size int64, budget *Budget) (files []File, err error) {
	return Unpack(context.Background(), name, io.NewSectionReader(r, 0, size), budget, nil)
}

// Unpack returns the files in an archive or a disc image. Their names begin with name and a slash.
// They read from archive or from scratch until ctx ends. A damaged part of an archive is a file
// whose Open fails.
//
// A solid archive, such as 7z or compressed tar, can only be decoded from its start. Unpack decodes
// it once into scratch, so that its files can be opened in any order. A nil scratch is 256 MiB of
// memory. Errors: ErrLimit, those of ctx and scratch, or a description of the damage.
func Unpack(ctx context.Context, name string, archive *io.SectionReader, budget *Budget, scratch Scratch) ([]File, error) {
	if archive.Size() > ArchiveBytesMax {
		return nil, ErrTooLarge
	}
	if scratch == nil {
		scratch = &memoryScratch{}
	}
	u := &unpacker{budget: budget, scratch: scratch, stopped: ctx.Err, buffer: make([]byte, 64<<10)}
	files, err := u.list(name, io.NewSectionReader(stoppable{archive, ctx.Err}, 0, archive.Size()))
	if err = cmp.Or(ctx.Err(), u.err, err); err != nil {
		return nil, err
	}
	for i := range files {
		files[i].Name = name + "/" + label(files[i].Name)
	}
	return files, nil
}

// An unpacker lists one archive.
type unpacker struct {
	budget  *Budget
	scratch Scratch
	stopped func() error
	buffer  []byte
	written int64
	err     error // why the scratch takes no more, which is not the archive's damage
}

func (u *unpacker) list(name string, archive *io.SectionReader) ([]File, error) {
	head, err := ReadHead(io.NewSectionReader(archive, 0, archive.Size()))
	switch {
	case err != nil:
		return nil, err
	case isZIP(head):
		return listZIP(archive, archive.Size(), u.budget)
	case is7z(head):
		return u.list7z(archive)
	case isTar(head):
		return u.listTar(&tarSource{Reader: archive, inPlace: archive})
	case decoderOf(head) != nil:
		return u.listCompressed(name, archive, decoderOf(head))
	}
	return listDisc(archive, u.budget)
}

// keep copies r to the scratch, and returns the copy.
func (u *unpacker) keep(r io.Reader) (*io.SectionReader, error) {
	start := u.written
	n, err := io.CopyBuffer(u, r, u.buffer)
	return io.NewSectionReader(u.scratch, start, n), err
}

func (u *unpacker) Write(p []byte) (n int, err error) {
	if u.err = cmp.Or(u.err, u.stopped()); u.err == nil {
		n, u.err = u.scratch.Write(p)
		u.written += int64(n)
	}
	return n, u.err
}

type stoppable struct {
	source  io.ReaderAt
	stopped func() error
}

func (s stoppable) ReadAt(p []byte, off int64) (int, error) {
	if err := s.stopped(); err != nil {
		return 0, err
	}
	return s.source.ReadAt(p, off)
}

type memoryScratch []byte

func (m *memoryScratch) Write(p []byte) (int, error) {
	if len(*m)+len(p) > memoryScratchBytesMax {
		return 0, errExpansion(memoryScratchBytesMax)
	}
	*m = append(*m, p...)
	return len(p), nil
}

func (m *memoryScratch) ReadAt(p []byte, off int64) (int, error) {
	return bytes.NewReader(*m).ReadAt(p, off)
}

func sectionFile(name string, content *io.SectionReader) File {
	return File{Name: name, Size: content.Size(), Open: func() (io.ReadCloser, error) {
		return io.NopCloser(io.NewSectionReader(content, 0, content.Size())), nil
	}}
}

// unreadable returns a file that only reports err.
func unreadable(name string, err error) File {
	return File{Name: name, Open: func() (io.ReadCloser, error) { return nil, err }}
}

// damaged describes an error of a format's reader, unless that is about a limit.
func damaged(format string, err error) error {
	if errors.Is(err, ErrLimit) {
		return err
	}
	return fmt.Errorf("the %s is damaged or incomplete (%w); get a new copy", format, err)
}

var errChecksum = errors.New("the checksum is wrong")

// A checkedReader reads an entry of a known size, and compares its CRC-32 at the end.
type checkedReader struct {
	io.ReadCloser
	left      int64
	sum, want uint32
}

func (c *checkedReader) Read(p []byte) (int, error) {
	if c.left == 0 {
		if c.sum != c.want {
			return 0, errChecksum
		}
		return 0, io.EOF
	}
	n, err := c.ReadCloser.Read(p[:min(int64(len(p)), c.left)])
	c.left, c.sum = c.left-int64(n), crc32.Update(c.sum, crc32.IEEETable, p[:n])
	switch {
	case c.left == 0:
		err = nil
	case errors.Is(err, io.EOF):
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
