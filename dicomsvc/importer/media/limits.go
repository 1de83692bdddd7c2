package media

import "osteon/dicomsvc/wrap"

const (
	// HeadBytes is how much of a file Sniff needs.
	HeadBytes = max(wrap.SniffBytes, descriptorsAt+sectorBytes)
	// ArchiveBytesMax bounds an archive. A dual-layer Blu-ray disc holds 50 GB.
	ArchiveBytesMax = 64 << 30
	// FilesMax bounds the entries of an archive. A DVD of MR images has about 40,000.
	FilesMax = 200_000

	// An archive may unpack to expansionMax times its size, and always to expansionFreeBytes. Images
	// shrink to a third, but empty segmentations shrink a thousandfold.
	expansionMax       = 200
	expansionFreeBytes = 1 << 30
	expandedBytesMax   = 256 << 30

	// indexBytesMax bounds the table of contents of an archive, and a DICOMDIR.
	indexBytesMax = 64 << 20
	// dictionaryBytesMax bounds the memory of a decoder. It leaves room for filters beside a
	// dictionary of 256 MiB.
	dictionaryBytesMax = 272 << 20
	// memoryScratchBytesMax bounds a solid archive for a caller that has no Scratch.
	memoryScratchBytesMax = 256 << 20
	// sessionsMax bounds the sessions of a disc. A CD has at most 99. Each session lists the earlier
	// files again, and sessionEntriesMax bounds the sum.
	sessionsMax       = 256
	sessionEntriesMax = 10 * FilesMax
	// stubBytesMax is how much of a program is searched for the start of an archive.
	stubBytesMax = 1 << 20
	// graphicBytesMax bounds a picture that counts as an icon or a button whatever its name.
	graphicBytesMax = 32 << 10
	// folderDepthMax bounds the folders of a disc image. ISO 9660 allows 8 levels.
	folderDepthMax = 64
	// nameBytesMax bounds the name of an entry. A longer name loses its beginning.
	nameBytesMax = 1 << 10
)
