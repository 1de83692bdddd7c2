package journal

import (
	"bytes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"osteon/erasure/direct"
	"osteon/erasure/plant"
	"osteon/raft/vault"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	segmentMagic   = "OSTJSEGM"
	segmentVersion = 1
	headBytes      = 512
	headFixedBytes = 8 + 2 + 2 + 16 + 16 + 8 + 8 + 8
	segmentSuffix  = ".seg"
)

const writeCategory vfs.DiskWriteCategory = "osteon-journal"

// segment is a segment with bytes on disk. Journal.mu guards the counts.
type segment struct {
	number      uint64
	incarnation uint64
	epoch       uint32 // of the KEK that wraps its key
	aead        cipher.AEAD

	size     uint32 // bytes on disk
	live     int    // objects with bytes here that are not released
	released int    // objects with bytes here that are
	pins     int    // open objects and unfinished writers with bytes here
	writing  bool   // not yet sealed and synced
	damaged  bool   // synced bytes of it are bad: what they were is unknown
	used     int64  // when something in it was last committed or, since Open, read; Unix ns

	refused refusals

	// fileMu is held for reading over reads, so that closing waits for them, and held over the opening,
	// for which only readers of this segment wait.
	fileMu sync.RWMutex
	file   *direct.Reader // for reading; opened when first needed
	gone   bool           // closed for good
}

func (j *Journal) segmentPath(number uint64) string {
	return j.cfg.FS.PathJoin(j.cfg.Dir, fmt.Sprintf("%016x%s", number, segmentSuffix))
}

// parseSegmentName returns the number of the segment with that file name.
func parseSegmentName(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	number, err := strconv.ParseUint(digits, 16, 64)
	return number, err == nil
}

// read returns n bytes of the segment, fewer only at its end, in buf: see direct.Reader.Range. A bad sector is ErrCorrupt in the end.
func (j *Journal) read(s *segment, buf []byte, offset uint32, n int) ([]byte, error) {
	if err := j.openForRead(s); err != nil {
		return nil, fmt.Errorf("open segment %d: %w", s.number, err)
	}
	s.fileMu.RLock()
	defer s.fileMu.RUnlock()
	if s.file == nil {
		return nil, ErrClosed
	}
	b, err := s.file.Range(buf, int64(offset), n)
	if err == nil {
		s.refused.forget(readRange{offset, n})
	} else if errors.Is(err, syscall.EIO) && s.refused.again(readRange{offset, n}, j.cfg.Now()) >= UnreadableMax {
		err = fmt.Errorf("%w: unreadable for %v: %w", ErrCorrupt, UnreadableMax, err)
	}
	if err != nil {
		return nil, fmt.Errorf("read segment %d at %d: %w", s.number, offset, err)
	}
	return b, nil
}

func (j *Journal) openForRead(s *segment) error {
	s.fileMu.RLock()
	ready := s.file != nil || s.gone
	s.fileMu.RUnlock()
	if ready {
		return nil
	}
	s.fileMu.Lock()
	defer s.fileMu.Unlock()
	if s.file != nil || s.gone {
		return nil
	}
	f, err := direct.Open(j.cfg.FS, j.segmentPath(s.number))
	if err == nil {
		s.file = f
	}
	return err
}

// closeFile waits for reads under way; later ones fail with ErrClosed.
func (s *segment) closeFile() error {
	s.fileMu.Lock()
	defer s.fileMu.Unlock()
	s.gone = true
	if s.file == nil {
		return nil
	}
	f := s.file
	s.file = nil
	return f.Close()
}

// createSegment makes a durable segment with a new key and no frames.
func (j *Journal) createSegment(number uint64) (*tail, error) {
	key, wrapped, err := j.cfg.Vault.NewKey(j.keyAAD(number))
	if err != nil {
		return nil, err
	}
	path := j.segmentPath(number)
	f, err := j.cfg.FS.OpenReadWrite(path, writeCategory)
	if err != nil {
		return nil, err
	}
	f = direct.Appender(f)
	_, err = f.WriteAt(j.encodeSegmentHead(number, wrapped), 0)
	if err == nil {
		err = f.Sync()
	}
	if err == nil && !plant.Is(plant.SegmentNameNotSynced) {
		err = syncDir(j.cfg.FS, j.cfg.Dir)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), j.cfg.FS.Remove(path))
	}
	epoch, _ := wrapped.Epoch()
	s := &segment{number: number, incarnation: j.incarnation, epoch: epoch, aead: vault.NewAEAD(&key), size: headBytes, writing: true}
	return &tail{segment: s, file: f, end: headBytes, written: headBytes, durable: headBytes}, nil
}

// keyAAD is what a segment's key is bound to.
func (j *Journal) keyAAD(number uint64) []byte {
	b := []byte("osteon journal segment 1")
	b = append(b, j.cfg.Ring[:]...)
	b = append(b, j.cfg.Disk[:]...)
	return binary.LittleEndian.AppendUint64(b, number)
}

func (j *Journal) encodeSegmentHead(number uint64, wrapped vault.WrappedKey) []byte {
	b := make([]byte, 0, headBytes)
	b = append(b, segmentMagic...)
	b = binary.LittleEndian.AppendUint16(b, segmentVersion)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(wrapped)))
	b = append(b, j.cfg.Ring[:]...)
	b = append(b, j.cfg.Disk[:]...)
	b = binary.LittleEndian.AppendUint64(b, number)
	b = binary.LittleEndian.AppendUint64(b, j.incarnation)
	b = binary.LittleEndian.AppendUint64(b, uint64(j.cfg.Now().UnixNano()))
	b = append(b, wrapped...)
	b = b[:headBytes-4] // the rest is zero
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

var (
	errHead   = errors.New("damaged segment header")
	errErased = errors.New("segment under a destroyed key")
)

// decodeSegmentHead checks the header of segment number and returns the segment. It fails with errHead
// for damage and errErased for a key that nobody has any more; other errors are refusals that the operator must look at.
func (j *Journal) decodeSegmentHead(b []byte, number uint64) (*segment, error) {
	if len(b) < headBytes || string(b[:8]) != segmentMagic ||
		binary.LittleEndian.Uint32(b[headBytes-4:]) != crc32.Checksum(b[:headBytes-4], crc32.MakeTable(crc32.Castagnoli)) {
		return nil, errHead
	}
	if v := binary.LittleEndian.Uint16(b[8:]); v != segmentVersion {
		return nil, fmt.Errorf("segment version %d, want %d: written by a newer program", v, segmentVersion)
	}
	if !bytes.Equal(b[12:28], j.cfg.Ring[:]) || !bytes.Equal(b[28:44], j.cfg.Disk[:]) {
		return nil, errors.New("segment of another ring or disk: is the right volume mounted?")
	}
	length := int(binary.LittleEndian.Uint16(b[10:]))
	if binary.LittleEndian.Uint64(b[44:]) != number || length > headBytes-4-headFixedBytes {
		return nil, errHead
	}
	wrapped := vault.WrappedKey(b[headFixedBytes : headFixedBytes+length])
	key, err := j.cfg.Vault.Unwrap(wrapped, j.keyAAD(number))
	if errors.Is(err, vault.ErrTampered) {
		return nil, errHead
	}
	epoch, _ := wrapped.Epoch()
	if errors.Is(err, vault.ErrUnknownEpoch) && epoch < j.cfg.Destroyed {
		return nil, errErased
	}
	if err != nil {
		return nil, err
	}
	return &segment{number: number, incarnation: binary.LittleEndian.Uint64(b[52:]), epoch: epoch, aead: vault.NewAEAD(&key)}, nil
}

func syncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
