package tiff

import (
	"bufio"
	"errors"
	"io"
	"math/bits"
)

var errFax = errors.New("the fax codes are not valid")

// endOfLineZeros is the least number of zeros before the 1 that ends a Group 3 line.
const endOfLineZeros = 11

// fax decodes the rows of one block in Modified Huffman, Group 3 (ITU-T T.4) or Group 4 (T.6).
type fax struct {
	page  *decoder
	width int
	// tagged says that a bit before each Group 3 row tells whether it refers to the row above.
	tagged bool
	// changes and above list the columns at which the colour changes, in this row and in the row
	// above. A row begins in white.
	changes, above []int
	aboveIsLost    bool

	in     *bufio.Reader
	err    error  // the error that ended in
	buffer uint64 // the next bits, from the highest on
	have   int    // the number of bits in buffer
	zeros  int    // how many of the last bits taken were zeros
}

func newFax(d *decoder, in *bufio.Reader) *fax {
	return &fax{page: d, width: d.blockWidth, in: in, tagged: d.fields.first(tagT4Options, 0)&1 != 0}
}

// readRow is a rowFunc. It sets the bits of black pixels.
func (f *fax) readRow(row []byte) error {
	f.changes = f.changes[:0]
	var ok bool
	switch f.page.compression {
	case huffman:
		ok = f.readRuns()
		f.skip(f.have % 8)
	case group3:
		ok = f.readLine()
	case group4:
		ok = f.readModes()
	}
	if !ok {
		return errors.Join(errFax, f.err)
	}
	clear(row)
	for i := 0; i+1 < len(f.changes); i += 2 {
		for x := f.changes[i]; x < f.changes[i+1]; x++ {
			row[x/8] |= 0x80 >> (x % 8)
		}
	}
	f.changes, f.above = f.above, f.changes
	return nil
}

// readLine reads a Group 3 row. Noise on the line garbles rows and swallows their ends. Such rows
// repeat the row above, as they do on a fax machine.
func (f *fax) readLine() bool {
	ok := f.findLine()
	switch {
	case !ok && !errors.Is(f.err, io.EOF):
		return false
	case !ok:
	case f.tagged && f.readBit() == 0:
		ok = !f.aboveIsLost && f.readModes()
	default:
		ok = f.readRuns()
	}
	if f.aboveIsLost = !ok; f.aboveIsLost {
		f.changes = append(f.changes[:0], f.above...)
		f.page.lostRows++
	}
	return true
}

// findLine skips to the end of the next end-of-line code. A garbled row may have taken some of
// the code's zeros.
func (f *fax) findLine() bool {
	for f.fill(); f.have > 0; f.fill() {
		if zeros := f.zeros; f.readBit() == 1 && zeros >= endOfLineZeros {
			return true
		}
	}
	return false
}

// readRuns reads a row in one-dimensional coding.
func (f *fax) readRuns() bool {
	x, ok := 0, true
	for ok && x < f.width {
		x, ok = f.readRun(x)
	}
	return ok
}

// readRun reads a run of the current colour that begins at x, and returns its end.
func (f *fax) readRun(x int) (end int, ok bool) {
	table := [...]*codeTable{whiteRuns, blackRuns}[len(f.changes)%2]
	for x <= f.width {
		index, ok := f.readCode(table)
		if !ok {
			break
		}
		if index < 64 {
			return x + index, f.change(x + index)
		}
		x += 64 * (index - 63)
	}
	return 0, false
}

// readModes reads a row in two-dimensional coding. The names a0 and b1 are those of T.4.
func (f *fax) readModes() bool {
	right := 0 // the index of the first change above that lies to the right of a0
	for a0 := -1; a0 < f.width; {
		for f.changeAbove(right) <= a0 {
			right++
		}
		b1 := right + (right+len(f.changes))%2
		mode, ok := f.readCode(modes)
		switch {
		case !ok:
		case mode == modePass:
			if a0 = f.changeAbove(b1 + 1); a0 == f.width {
				ok = f.change(a0)
			}
		case mode == modeHorizontal:
			if a0, ok = f.readRun(max(a0, 0)); ok {
				a0, ok = f.readRun(a0)
			}
		default:
			a1 := f.changeAbove(b1) + mode - modeStraight
			a0, ok = a1, a1 >= max(a0, 0) && f.change(a1)
		}
		if !ok {
			return false
		}
	}
	return true
}

func (f *fax) changeAbove(i int) int {
	if i < len(f.above) {
		return f.above[i]
	}
	return f.width
}

// change notes a change of colour, and reports whether it lies in the row. Two changes in one
// column cancel each other, so the list is never longer than the row.
func (f *fax) change(x int) bool {
	if last := len(f.changes) - 1; last >= 0 && f.changes[last] == x && x < f.width {
		f.changes = f.changes[:last]
	} else {
		f.changes = append(f.changes, x)
	}
	return x <= f.width
}

func (f *fax) readCode(table *codeTable) (index int, ok bool) {
	f.fill()
	code := table[f.buffer>>(64-codeBits)]
	if code.length == 0 || int(code.length) > f.have {
		return 0, false
	}
	f.skip(int(code.length))
	return int(code.index), true
}

func (f *fax) readBit() uint64 {
	f.fill()
	bit := f.buffer >> 63
	f.skip(min(1, f.have))
	return bit
}

func (f *fax) skip(n int) {
	if taken := f.buffer >> (64 - n); taken == 0 {
		f.zeros += n
	} else {
		f.zeros = bits.TrailingZeros64(taken)
	}
	f.buffer, f.have = f.buffer<<n, f.have-n
}

func (f *fax) fill() {
	for f.have < codeBits && f.err == nil {
		var b byte
		if b, f.err = f.in.ReadByte(); f.err == nil {
			f.buffer, f.have = f.buffer|uint64(b)<<(56-f.have), f.have+8
		}
	}
}
