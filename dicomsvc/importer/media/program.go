package media

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"path"
	"regexp"
	"strings"
)

var errSelfExtracting = errors.New("a self-extracting archive is not opened; " +
	"unpack it with a program such as 7-Zip, and import the folder")

var installerName = regexp.MustCompile(`(?i)setup|install|viewer|launch|autorun|redist`)

// isProgram recognizes a program for Windows, Linux or macOS, but not a library.
func isProgram(name string, head []byte) bool {
	ext := strings.ToLower(path.Ext(name))
	isCode := hasAt(head, 0, "MZ") || hasAt(head, 0, "\x7FELF") || hasAt(head, 0, "\xCF\xFA\xED\xFE")
	return isCode && ext != ".dll" && ext != ".so" && ext != ".dylib"
}

// searchProgram fails a program that carries an archive.
func (item *Item) searchProgram(program io.Reader) {
	b, err := io.ReadAll(io.LimitReader(program, stubBytesMax))
	for i := range b {
		if beginsArchive(b[i:]) {
			item.Content, item.Skip, item.Err = Packed, "", errSelfExtracting
			if installerName.MatchString(path.Base(item.Name)) {
				item.Content = Installer
			}
			return
		}
	}
	if err != nil {
		item.Skip, item.Err = "", damaged("file", err)
	}
	item.IsUndecided = err == nil && int64(len(b)) < min(item.Size, stubBytesMax)
}

// beginsArchive checks more than a signature, because programs that read archives contain those.
func beginsArchive(b []byte) bool {
	switch le := binary.LittleEndian; {
	case len(b) < 32:
	case hasAt(b, 0, "PK\x03\x04"):
		version, method, nameBytes := b[4], le.Uint16(b[8:]), le.Uint16(b[26:])
		return version >= 10 && version < 64 && method < 100 && nameBytes > 0 && nameBytes < nameBytesMax
	case is7z(b):
		return crc32.ChecksumIEEE(b[12:32]) == le.Uint32(b[8:])
	case hasAt(b, 0, "Rar!\x1A\x07\x00"):
		return b[9] == 0x73 // the main header
	case hasAt(b, 0, "Rar!\x1A\x07\x01\x00"):
		return b[13] == 1 || b[13] == 4 // the main header, or that of encryption
	}
	return false
}
