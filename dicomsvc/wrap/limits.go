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
)
