package media

import (
	"errors"
	"fmt"
	"io"

	"osteon/dicomsvc/importer/media/internal/sevenz"
)

func is7z(head []byte) bool { return hasAt(head, 0, sevenz.Signature) }

func (u *unpacker) list7z(archive *io.SectionReader) (files []File, err error) {
	limits := sevenz.Limits{Entries: FilesMax, IndexBytes: indexBytesMax, DictionaryBytes: dictionaryBytesMax}
	blocks, empty, err := sevenz.Read(archive, limits)
	switch {
	case errors.Is(err, sevenz.ErrPassword):
		return nil, errors.New("the 7z archive has a password; unpack it yourself and import the folder")
	case errors.Is(err, sevenz.ErrEntries):
		return nil, errTooManyFiles
	case errors.Is(err, sevenz.ErrMemory):
		return nil, errDictionary
	case err != nil:
		return nil, damaged("7z archive", err)
	}
	for _, name := range empty {
		if err := u.budget.spend(0); err != nil {
			return nil, err
		}
		files = append(files, sectionFile(name, io.NewSectionReader(archive, 0, 0)))
	}
	var total uint64
	for _, block := range blocks {
		for _, entry := range block.Entries {
			if err := u.budget.spend(entry.Size); err != nil {
				return nil, err
			}
			total += entry.Size
		}
	}
	if total > ArchiveBytesMax {
		return nil, errExpansion(ArchiveBytesMax)
	}
	for _, block := range blocks {
		if len(block.Entries) > 0 && u.err == nil && u.stopped() == nil {
			files = append(files, u.unpackBlock(block)...)
		}
	}
	return files, nil
}

// unpackBlock decodes the files of a block. Those before any damage can still be imported.
func (u *unpacker) unpackBlock(block sevenz.Block) (files []File) {
	r, broken := block.Open()
	if broken == nil {
		defer r.Close()
	} else {
		broken = fmt.Errorf("the file cannot be decoded (%w); unpack the archive yourself and import the folder", broken)
	}
	for _, entry := range block.Entries {
		if broken != nil {
			files = append(files, unreadable(entry.Name, broken))
			continue
		}
		content, err := u.keep(&checkedReader{ReadCloser: r, left: int64(entry.Size), want: entry.CRC})
		isDecoded := err == nil || errors.Is(err, errChecksum)
		if err == nil || isDecoded && !entry.HasCRC {
			files = append(files, sectionFile(entry.Name, content))
			continue
		}
		err = damaged("7z archive", err)
		if files = append(files, unreadable(entry.Name, err)); !isDecoded {
			broken = err
		}
	}
	return files
}
