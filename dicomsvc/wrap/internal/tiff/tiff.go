// Package tiff reads the pages of TIFF 6.0 and BigTIFF files.
//
// golang.org/x/image/tiff reads only the first page, and neither JPEG nor most Group 3 faxes. This
// package therefore reads the directories and the fax codes, and leaves LZW, Deflate and JPEG to
// libraries. Its errors hold no text from the file.
package tiff

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrLimit says that a file exceeds a limit of the reader.
var ErrLimit = errors.New("it exceeds a limit")

var errShort = errors.New("it ends before the end of its last page")

// The tags that are read.
const (
	tagSubfileType  = 254
	tagWidth        = 256
	tagLength       = 257
	tagBits         = 258
	tagCompression  = 259
	tagPhotometric  = 262
	tagFillOrder    = 266
	tagStripOffsets = 273
	tagOrientation  = 274
	tagSamples      = 277
	tagRowsPerStrip = 278
	tagStripBytes   = 279
	tagXResolution  = 282
	tagYResolution  = 283
	tagPlanar       = 284
	tagT4Options    = 292
	tagPredictor    = 317
	tagColorMap     = 320
	tagTileWidth    = 322
	tagTileLength   = 323
	tagTileOffsets  = 324
	tagTileBytes    = 325
	tagSubIFDs      = 330
	tagExtraSamples = 338
	tagSampleFormat = 339
	tagJPEGTables   = 347
	tagJPEGStream   = 513
)

const typeRational = 5

// typeBytes has the size of each type of unsigned number. A rational counts as two numbers.
var typeBytes = map[int]int{1: 1, 3: 2, 4: 4, typeRational: 4, 7: 1, 13: 4, 16: 8, 18: 8}

// Is reports whether a file begins like a TIFF file.
func Is(head []byte) bool {
	return slices.ContainsFunc([]string{"II*\x00", "MM\x00*", "II+\x00", "MM\x00+"},
		func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) })
}

// file reads the directories of a file. After an error it returns only zeros.
type file struct {
	data      *io.SectionReader
	bigEndian bool
	// offsetBytes and countBytes are the sizes of an offset and of a directory's number of entries.
	offsetBytes, countBytes int
	values                  int // how many numbers were read
	blockBytes              int // the size of all strips and tiles so far
	err                     error
}

// Pages returns at least one page, and leaves out thumbnails and masks. It decodes no pixels.
// An error other than ErrLimit says how the file is damaged.
func Pages(data *io.SectionReader) ([]*Page, error) {
	f := &file{data: data, offsetBytes: 4, countBytes: 2}
	head := f.read(0, 16)
	f.bigEndian = head[0] == 'M'
	if f.number(head[2:4]) == '+' {
		f.offsetBytes, f.countBytes = 8, 8
	}
	var pages []*Page
	seen, widest := map[int]bool{}, 0
	// Some programs end the chain with a link to an earlier page.
	for at := f.number(head[f.offsetBytes:][:f.offsetBytes]); at != 0 && !seen[at] && f.err == nil; {
		if seen[at] = true; len(seen) > PagesMax {
			return nil, fmt.Errorf("%w of %d pages", ErrLimit, PagesMax)
		}
		fields, next := f.readDirectory(at)
		p := newPage(f, fields)
		f.checkBlocks(p)
		pages, at, widest = append(pages, p), next, max(widest, p.Width)
	}
	if f.err != nil {
		return nil, f.err
	}
	pages = slices.DeleteFunc(pages, func(p *Page) bool {
		return p.isMask() || p.isReduced() && p.Width <= widest/2
	})
	if len(pages) == 0 {
		return nil, errors.New("it has no page")
	}
	return pages, nil
}

// A directory has the numbers of each tag.
type directory map[int][]int

func (d directory) first(tag, otherwise int) int {
	if len(d[tag]) == 0 {
		return otherwise
	}
	return d[tag][0]
}

func (f *file) readDirectory(at int) (d directory, next int) {
	count := f.number(f.read(at, f.countBytes))
	if count > entriesMax {
		f.fail(errors.New("the directory of a page is not valid"))
		return nil, 0
	}
	entryBytes := 4 + 2*f.offsetBytes
	body := f.read(at+f.countBytes, count*entryBytes+f.offsetBytes)
	d = directory{}
	for entry := range slices.Chunk(body[:count*entryBytes], entryBytes) {
		if tag := f.number(entry[:2]); tag <= tagJPEGTables || tag == tagJPEGStream {
			d[tag] = f.readValues(entry)
		}
	}
	return d, f.number(body[count*entryBytes:])
}

// readValues returns the numbers of an entry, or nil if it has another type.
func (f *file) readValues(entry []byte) []int {
	kind, count := f.number(entry[2:4]), f.number(entry[4:][:f.offsetBytes])
	size := typeBytes[kind]
	if size == 0 || f.err != nil {
		return nil
	}
	if kind == typeRational {
		count *= 2
	}
	if f.values += count; f.values > valuesMax {
		f.fail(fmt.Errorf("%w of %d strips or tiles", ErrLimit, valuesMax/2))
		return nil
	}
	raw := entry[4+f.offsetBytes:]
	if count*size > len(raw) {
		raw = f.read(f.number(raw), count*size)
	}
	values := make([]int, count)
	for i := range values {
		values[i] = f.number(raw[i*size:][:size])
	}
	return values
}

// checkBlocks notices a file that was cut short, and one that lists the same bytes many times.
func (f *file) checkBlocks(p *Page) {
	size := int(f.data.Size())
	for i := range min(len(p.offsets), len(p.lengths)) {
		if p.offsets[i]+p.lengths[i] > size {
			f.fail(errShort)
		}
		if f.blockBytes += p.lengths[i]; f.blockBytes > 2*size+sharedBytesMax {
			f.fail(errors.New("its strips overlap"))
		}
	}
}

func (f *file) read(at, n int) []byte {
	b := make([]byte, n)
	if f.err != nil {
		return b
	}
	if got, err := f.data.ReadAt(b, int64(at)); got < n {
		if errors.Is(err, io.EOF) {
			err = errShort
		}
		f.fail(err)
		clear(b)
	}
	return b
}

func (f *file) fail(err error) {
	if f.err == nil {
		f.err = err
	}
}

// number decodes an unsigned number. It caps the number far above any limit, so sums are safe.
func (f *file) number(b []byte) int {
	var n uint64
	for i, v := range b {
		if f.bigEndian {
			i = len(b) - 1 - i
		}
		n |= uint64(v) << (8 * i)
	}
	return int(min(n, 1<<40))
}
