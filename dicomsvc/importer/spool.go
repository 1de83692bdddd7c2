package importer

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/importer/media"
	"osteon/dicomsvc/status"
)

// A spool gives random access to a stream, and takes from the stream only as much as is read. The
// beginning stays in memory. The remainder goes to a temporary file, encrypted with a key that
// exists only in memory. After fill, a spool is safe for concurrent reads.
type spool struct {
	cfg    *Config
	source io.Reader
	// err is the error that ended the source, which is io.EOF at its end.
	err    error
	size   int64
	memory []byte
	step   []byte // the buffer of pull
	// passed counts the bytes after size, which rest has handed on.
	passed int64
	// onFault, if set, learns of each failure of the temporary file. Readers of the spool cannot tell
	// such an error from a damaged source.
	onFault func(error)

	path      string
	file      vfs.File
	key       cipher.Block
	checkedAt int64 // the size at the last check of the free space
}

// ReadAt implements io.ReaderAt.
func (s *spool) ReadAt(p []byte, off int64) (n int, err error) {
	s.pull(off + int64(len(p)))
	if off >= s.size {
		return 0, s.err
	}
	part := p[:min(int64(len(p)), s.size-off)]
	if off < int64(len(s.memory)) {
		n = copy(part, s.memory[off:])
	}
	if rest := part[n:]; len(rest) > 0 {
		at := off + int64(n) - int64(len(s.memory))
		if got, err := s.file.ReadAt(rest, at); got < len(rest) {
			return n, s.fault(fmt.Errorf("read the temporary file: %w", err))
		}
		s.crypt(rest, at)
	}
	if len(part) < len(p) {
		return len(part), s.err
	}
	return len(p), nil
}

// reader returns the stream from its beginning.
func (s *spool) reader() io.Reader { return io.NewSectionReader(s, 0, 1<<62) }

// rest returns the stream from off, which must have been read. The spool keeps no more of it.
func (s *spool) rest(off int64) io.Reader {
	return io.MultiReader(io.NewSectionReader(s, off, s.size-off), (*unspooled)(s))
}

// unspooled reads the part of the source that the spool has not taken.
type unspooled spool

func (u *unspooled) Read(p []byte) (int, error) {
	if u.err != nil {
		return 0, u.err
	}
	n, err := u.source.Read(p)
	u.passed += int64(n)
	return n, err
}

// fill takes the whole stream.
func (s *spool) fill() error {
	if s.pull(1 << 62); s.err != io.EOF {
		return s.err
	}
	return nil
}

// pull takes from the source until the spool has size bytes, or the source ends.
func (s *spool) pull(size int64) {
	for s.size < size && s.err == nil {
		if s.step == nil {
			s.step = make([]byte, spoolStepBytes)
		}
		n, err := s.source.Read(s.step)
		if s.err = s.keep(s.step[:n]); s.err == nil {
			s.size, s.err = s.size+int64(n), err
		}
	}
}

// Write appends to a spool that has no source of its own.
func (s *spool) Write(p []byte) (n int, err error) {
	for part := range slices.Chunk(p, spoolStepBytes) {
		if err := s.keep(slices.Clone(part)); err != nil {
			return n, err
		}
		s.size, n = s.size+int64(len(part)), n+len(part)
	}
	return n, nil
}

// keep appends p, and may overwrite it.
func (s *spool) keep(p []byte) error {
	if s.file == nil && len(s.memory)+len(p) <= memoryBytesMax {
		s.memory = append(s.memory, p...)
		return nil
	}
	if s.size+int64(len(p)) > media.ArchiveBytesMax {
		return media.ErrTooLarge
	}
	if s.file == nil {
		if err := s.create(); err != nil {
			return s.fault(fmt.Errorf("create a temporary file: %w", err))
		}
	}
	if s.size-s.checkedAt >= diskCheckBytes {
		s.checkedAt = s.size
		if usage, err := s.cfg.FS.GetDiskUsage(s.cfg.Dir); err == nil && usage.AvailBytes < diskFreeBytesMin {
			return s.fault(fmt.Errorf("%w: the node's data directory has no room for this upload; free some space, or use osteon import", status.ErrFull))
		}
	}
	s.crypt(p, s.size-int64(len(s.memory)))
	if _, err := s.file.Write(p); err != nil {
		return s.fault(fmt.Errorf("write the temporary file: %w", err))
	}
	return nil
}

// fault reports a failure of the temporary file, and returns it.
func (s *spool) fault(err error) error {
	if s.onFault != nil {
		s.onFault(err)
	}
	return err
}

func (s *spool) create() (err error) {
	var random [32 + 12]byte
	if _, err := io.ReadFull(s.cfg.Rand, random[:]); err != nil {
		return err
	}
	if s.key, err = aes.NewCipher(random[:32]); err != nil {
		return err
	}
	if err := s.cfg.FS.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return err
	}
	s.path = s.cfg.FS.PathJoin(s.cfg.Dir, hex.EncodeToString(random[32:]))
	file, err := s.cfg.FS.OpenReadWrite(s.path, vfs.WriteCategoryUnspecified)
	if err == nil {
		s.file = file
	}
	return err
}

// crypt encrypts or decrypts the bytes at an offset of the file with AES-CTR. Each key serves one
// file, and each offset is written once.
func (s *spool) crypt(p []byte, off int64) {
	var counter, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(off/aes.BlockSize))
	stream := cipher.NewCTR(s.key, counter[:])
	stream.XORKeyStream(skipped[:], skipped[:off%aes.BlockSize])
	stream.XORKeyStream(p, p)
}

func (s *spool) close() {
	if s.file == nil {
		return
	}
	s.file.Close()
	if err := s.cfg.FS.Remove(s.path); err != nil {
		s.cfg.Log.Warn("temporary file of an import not removed; the next start removes it", "err", err)
	}
}
