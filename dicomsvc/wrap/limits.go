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
	// decodedPixelsMax bounds a picture that is decoded. It is the largest colour frame that package
	// pixel renders, and takes up to about 400 MB while it is decoded.
	decodedPixelsMax = 1 << 26 / 3
	// sideMax is the largest value of Rows and Columns.
	sideMax = 1<<16 - 1
	// boxesMax bounds the boxes that are visited in an MP4 file. A usual file needs about 100.
	boxesMax = 100_000
)
