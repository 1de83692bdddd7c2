package tiff

const (
	// PagesMax bounds the directories of a file. A scanner's feeder holds some hundred sheets.
	PagesMax = 2000
	// entriesMax bounds one directory. A usual one has about 20 entries.
	entriesMax = 1000
	// valuesMax bounds the numbers in all directories. Each strip or tile needs two.
	valuesMax = 1 << 22
	// sideMax bounds a side of a page or tile, so that no product of sizes overflows.
	sideMax = 1 << 20
	// samplesMax allows CMYK with an alpha channel.
	samplesMax = 5
	// paddingPixelsMax is how far tiles may exceed twice the area of their page.
	paddingPixelsMax = 1 << 22
	// sharedBytesMax is how far the strips may exceed twice the file's size, by overlapping.
	sharedBytesMax = 16 << 20
	// jpegTablesBytesMax bounds the tables that are read again for each strip. They need about 600.
	jpegTablesBytesMax = 4 << 10
	// scansMax bounds the scans of a JPEG stream, as each one visits all pixels. TIFF needs one.
	scansMax = 20
	// stretchMax bounds the ratio of the two resolutions. A standard fax has 2.
	stretchMax = 4
	// stretchTolerance is how far that ratio is rounded to a whole number. A fax is 4 % off.
	stretchTolerance = 0.07
	// surplusBytesMax is how far beyond its size a damaged Deflate block is read to find its checksum.
	surplusBytesMax = 1 << 10
)
