package wrap

const (
	// SniffBytes is how much of a file's start Sniff needs. A CDA may open with long comments.
	SniffBytes = 64 << 10
	// FileBytesMax is the longest value that one DICOM attribute or fragment can have.
	FileBytesMax = 1<<32 - 2

	// nameBytesMax bounds the stored file name, as common file systems do.
	nameBytesMax = 255
	// titleBytesMax is the length of an LO value. Some readers count its bytes, not its characters.
	titleBytesMax = 64
	// cdaHeaderBytesMax bounds the search for the ID and the title of a CDA document.
	cdaHeaderBytesMax = 1 << 20
	// exifBytesMax is how much EXIF data of a PNG file is read. A JPEG file can hold no more.
	exifBytesMax = 64 << 10
	// decodedPixelsMax bounds a picture that is decoded. It is the largest frame that package pixel
	// renders. Decoding takes 1 to 8 bytes a pixel, and up to 24 for a progressive JPEG.
	decodedPixelsMax = 1 << 26
	// deepPixelsMax is the largest colour frame of 16 bits that package pixel renders.
	deepPixelsMax = decodedPixelsMax / 3
	// scansMax bounds the scans of a JPEG that is decoded. Encoders write about ten.
	scansMax = 100
	// pagesBytesMax bounds the decoded pages of one file: about 650 A4 pages in colour at 300 dpi.
	pagesBytesMax = 16 << 30
	// pagesExpansionMax bounds the decoded bytes beyond pagesBytesFree, for each byte of the file.
	// A page of text in Group 4 expands some hundred times.
	pagesExpansionMax = 4096
	pagesBytesFree    = 1 << 30
	// sideMax is the largest value of Rows and Columns.
	sideMax = 1<<16 - 1
	// boxesMax bounds the boxes that are visited in an MP4 file. A usual file needs about 100.
	boxesMax = 100_000
)
