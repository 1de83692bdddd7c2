package rescue

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// A key table, little-endian, lies encrypted in a file (see Lock):
//
//	"OSTKEYT\x03" | ring 16 | applied u64 | made i64, Unix ms | unsealed u64
//	then records in this order, packs by rising number:
//	  'm' key 32                                   the ring's MAC key
//	  'd' version 32 | pack 16                     a deleted version; the only pack in which it lives again, zero for none
//	  't' length u32 | i64, Unix ns                when the version of the 'd' before it was last deleted
//	  'a' length u32 | amended                     how a series or a version leaves, see appendAmended
//	  's' length u32 | version 32 | amended        an instance of another patient than its study's; amended only if it is corrected
//	  'x' length u32 | deleted u32 | study u64     of the pack that follows: its deleted versions, and its studyTag
//	  'i' length u32 | filing                      the issuers in the pack that follows, see filing
//	  'p' number u32 | pack 16 | encode 16 | key 32 | K u8 | M u8 | versions u32; the key is zero where it did not open
//	  'c' length u32 | log entry                   decisions, as catalog.DecodeNote reads them
//	  'e' CRC32C u32 of all before                 the end
//
// Version 2 has no 't', 's', 'x' and 'i'. Version 1 also lacks 'm', 'a' and 'c'.
const (
	tableMagic   = "OSTKEYT\x02"
	tableHead    = len(tableMagic) + 16 + 3*8
	recordMAC    = 'm'
	recordGone   = 'd'
	recordTime   = 't'
	recordState  = 'x'
	recordAmend  = 'a'
	recordStray  = 's'
	recordFiled  = 'i'
	recordPack   = 'p'
	recordDecide = 'c'
	recordEnd    = 'e'
	bodyMax      = 1 << 20 // of what has a length; the ring takes no longer log entry
	goneBytes    = 32 + 16
	packBytes    = 4 + 16 + 16 + 32 + 2 + 4
	tableBufSize = 1 << 16

	versionStrays = 3 // replaces the last byte of tableMagic
)

var (
	// ErrTable: the bytes are no key table, or one that is damaged or cut short.
	ErrTable = errors.New("the backup is damaged, so try another copy")
	// ErrTableVersion: a newer version of the software wrote the table.
	ErrTableVersion = errors.New("the backup has a format version that this release does not know")
)

// TableHead says what a table is of.
type TableHead struct {
	Ring place.RingID
	// Applied is the index of the catalog that it agrees with, Made when it was written, to the millisecond.
	Applied uint64
	Made    time.Time
	// Unsealed is how many instances were in no pack then: shards do not have them.
	Unsealed int
	// Strays selects format version 3, which needs edition 6.
	Strays bool
}

// PackEntry is the key of a pack. A shard file says the rest.
type PackEntry struct {
	// Number is the pack's in the catalog. Entries come in its order.
	Number   uint32
	Pack     place.PackID
	Encode   place.EncodeID
	Key      vault.Key // zero: it did not open when the table was written
	Geometry place.Geometry
	Versions int
}

// Closed reports whether the table lacks the key.
func (e *PackEntry) Closed() bool { return e.Key == vault.Key{} }

// TableWriter writes a key table: MACKey, Gone for every deleted version, Amended, Filed and Pack, Decided, then Close. Not safe for concurrent use.
type TableWriter struct {
	w      *bufio.Writer
	sum    hash.Hash32
	buf    []byte
	strays bool
	made   time.Time
	names  nameSums
	dead   map[uint32]int // see catalog.DeadVersions
}

// NewTableWriter begins a table on w, which it does not close.
func NewTableWriter(w io.Writer, head TableHead) (*TableWriter, error) {
	t := &TableWriter{made: head.Made, sum: crc32.New(crc32.MakeTable(crc32.Castagnoli))}
	t.w = bufio.NewWriterSize(io.MultiWriter(w, t.sum), tableBufSize)
	t.buf = append(append(t.buf, tableMagic...), head.Ring[:]...)
	if t.strays = head.Strays; t.strays {
		t.buf[len(tableMagic)-1] = versionStrays
	}
	t.buf = binary.LittleEndian.AppendUint64(t.buf, head.Applied)
	t.buf = binary.LittleEndian.AppendUint64(t.buf, uint64(head.Made.UnixMilli()))
	t.buf = binary.LittleEndian.AppendUint64(t.buf, uint64(head.Unsealed))
	return t, t.flush()
}

func (t *TableWriter) flush() error {
	_, err := t.w.Write(t.buf)
	t.buf = t.buf[:0]
	return err
}

// MACKey records the ring's.
func (t *TableWriter) MACKey(key vault.Key) error {
	t.buf = append(append(t.buf, recordMAC), key[:]...)
	return t.flush()
}

// Amended records how a series, or a version, leaves the archive.
func (t *TableWriter) Amended(a catalog.Amended) error {
	return t.body(recordAmend, appendAmended(nil, &a))
}

// Decided records a log entry of decisions.
func (t *TableWriter) Decided(entry []byte) error { return t.body(recordDecide, entry) }

func (t *TableWriter) body(kind byte, b []byte) error {
	if len(b) > bodyMax {
		return fmt.Errorf("write the key table: a record of %d bytes: want at most %d", len(b), bodyMax)
	}
	t.buf = append(binary.LittleEndian.AppendUint32(append(t.buf, kind), uint32(len(b))), b...)
	return t.flush()
}

// Gone records a deleted version and the pack in which it lives again, zero for none.
func (t *TableWriter) Gone(version [32]byte, pack place.PackID) error {
	t.buf = append(append(append(t.buf, recordGone), version[:]...), pack[:]...)
	return t.flush()
}

// Pack records the key of a pack.
func (t *TableWriter) Pack(e PackEntry) error {
	t.buf = binary.LittleEndian.AppendUint32(append(t.buf, recordPack), e.Number)
	t.buf = append(append(append(t.buf, e.Pack[:]...), e.Encode[:]...), e.Key[:]...)
	t.buf = append(t.buf, byte(e.Geometry.K), byte(e.Geometry.M))
	t.buf = binary.LittleEndian.AppendUint32(t.buf, uint32(e.Versions))
	return t.flush()
}

// Close ends the table.
func (t *TableWriter) Close() error {
	if err := t.w.WriteByte(recordEnd); err != nil {
		return err
	}
	if err := t.w.Flush(); err != nil {
		return err
	}
	if err := binary.Write(t.w, binary.LittleEndian, t.sum.Sum32()); err != nil {
		return err
	}
	return t.w.Flush()
}

// Table reads a key table. Not safe for concurrent use.
type Table struct {
	Head TableHead
	// Gone are the deleted versions, each with the pack in which it lives again, zero for none.
	Gone map[[32]byte]place.PackID
	// MACKey is the ring's, nil in tables of the first version, which have no decisions either.
	MACKey *vault.Key
	// Decided, when set before the first Next, is given the log entries of decisions behind the packs. Its error ends Next.
	Decided func(entry []byte) error

	goneAt  map[[16]byte]int64 // Unix ns, by the first half of the version
	amended amendments
	filed   filing // of the pack that Next returned last

	r    *bufio.Reader
	sum  hash.Hash32
	next byte
	last uint32
	done bool
}

// NewBackupReader buffers a backup, so that a Table that reads from it stops at its own end. The
// rest of the backup is the audit log.
func NewBackupReader(r io.Reader) io.Reader { return bufio.NewReaderSize(r, tableBufSize) }

// OpenTable reads the beginning of a table up to the first pack. Errors: [ErrTable], [ErrTableVersion], r's.
func OpenTable(r io.Reader) (*Table, error) {
	t := &Table{Gone: map[[32]byte]place.PackID{}, goneAt: map[[16]byte]int64{}, amended: newAmendments(), r: bufio.NewReaderSize(r, tableBufSize), sum: crc32.New(crc32.MakeTable(crc32.Castagnoli))}
	var head [tableHead]byte
	if err := t.read(head[:]); err != nil {
		return nil, err
	}
	if magic := len(tableMagic) - 1; string(head[:magic]) != tableMagic[:magic] {
		return nil, fmt.Errorf("%w: it lacks the header of a key table", ErrTable)
	} else if head[magic] < 1 || head[magic] > versionStrays {
		return nil, fmt.Errorf("%w: %d", ErrTableVersion, head[magic])
	}
	t.Head.Strays = head[len(tableMagic)-1] == versionStrays
	b := head[len(tableMagic):]
	copy(t.Head.Ring[:], b)
	t.Head.Applied = binary.LittleEndian.Uint64(b[16:])
	t.Head.Made = time.UnixMilli(int64(binary.LittleEndian.Uint64(b[24:]))).UTC()
	t.Head.Unsealed = int(binary.LittleEndian.Uint64(b[32:]))
	if err := t.kind(); err != nil {
		return nil, err
	}
	if head[len(tableMagic)-1] == 1 {
		return t, t.gone()
	}
	t.MACKey = new(vault.Key)
	if t.next != recordMAC {
		return nil, fmt.Errorf("%w: it has no MAC key", ErrTable)
	}
	return t, firstError(func() error { return t.read(t.MACKey[:]) }, t.kind, t.gone, t.amendments)
}

func firstError(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) gone() error {
	for t.next == recordGone {
		var gone [goneBytes]byte
		if err := t.read(gone[:]); err != nil {
			return err
		}
		version := [32]byte(gone[:32])
		if _, twice := t.Gone[version]; twice {
			return fmt.Errorf("%w: a deleted version is listed twice", ErrTable)
		}
		t.Gone[version] = place.PackID(gone[32:])
		if err := t.kind(); err != nil {
			return err
		}
		if err := t.deletionTime(version); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) amendments() error {
	for t.next == recordAmend || t.next == recordStray && t.Head.Strays {
		add := t.amended.add
		if t.next == recordStray {
			add = t.amended.addStray
		}
		b, err := t.readBody()
		if err != nil {
			return err
		}
		if err := add(b); err != nil {
			return err
		}
		if err := t.kind(); err != nil {
			return err
		}
	}
	return nil
}

// decisions reads those behind the packs.
func (t *Table) decisions() error {
	any := false
	for ; t.MACKey != nil && t.next == recordDecide; any = true {
		b, err := t.readBody()
		if err == nil && t.Decided != nil {
			err = t.Decided(b)
		}
		if err == nil {
			err = t.kind()
		}
		if err != nil {
			return err
		}
	}
	if any && t.next != recordEnd {
		return fmt.Errorf("%w: a record of kind %d is out of order", ErrTable, t.next)
	}
	return nil
}

func (t *Table) readBody() ([]byte, error) {
	var size [4]byte
	if err := t.read(size[:]); err != nil {
		return nil, err
	}
	n := binary.LittleEndian.Uint32(size[:])
	if n > bodyMax {
		return nil, fmt.Errorf("%w: a record has an invalid length of %d bytes", ErrTable, n)
	}
	b := make([]byte, n)
	return b, t.read(b)
}

// read fills b; the end of the input is an error, since a table says itself where it ends.
func (t *Table) read(b []byte) error {
	_, err := io.ReadFull(t.r, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it is truncated", ErrTable)
	}
	t.sum.Write(b)
	return err
}

func (t *Table) kind() error {
	var b [1]byte
	err := t.read(b[:])
	t.next = b[0]
	return err
}

// Next returns the next pack, or io.EOF behind the last one, when the whole table has been found undamaged. Errors: [ErrTable], the
// reader's.
func (t *Table) Next() (PackEntry, error) {
	var e PackEntry
	if t.done {
		return e, io.EOF
	}
	if err := firstError(t.filings, t.decisions); err != nil {
		return e, err
	}
	switch {
	case t.next == recordEnd:
		want := t.sum.Sum32()
		var sum [4]byte
		if err := t.read(sum[:]); err != nil {
			return e, err
		}
		if binary.LittleEndian.Uint32(sum[:]) != want {
			return e, fmt.Errorf("%w: checksum differs", ErrTable)
		}
		t.done = true
		return e, io.EOF
	case t.next != recordPack:
		return e, fmt.Errorf("%w: a record of kind %d is invalid", ErrTable, t.next)
	}
	var b [packBytes]byte
	if err := t.read(b[:]); err != nil {
		return e, err
	}
	e.Number = binary.LittleEndian.Uint32(b[:])
	copy(e.Pack[:], b[4:])
	copy(e.Encode[:], b[20:])
	copy(e.Key[:], b[36:])
	e.Geometry = place.Geometry{K: int(b[68]), M: int(b[69])}
	e.Versions = int(binary.LittleEndian.Uint32(b[70:]))
	if e.Geometry.Check() != nil || e.Number <= t.last {
		return e, fmt.Errorf("%w: pack %d with geometry %v is invalid, or may not follow pack %d", ErrTable, e.Number, e.Geometry, t.last)
	}
	t.last = e.Number
	return e, t.kind()
}
