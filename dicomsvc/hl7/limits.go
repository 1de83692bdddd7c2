package hl7

const (
	// SegmentsMax bounds the memory that a message takes beyond its text. A long report with one
	// segment for each line has a few thousand.
	SegmentsMax = 100_000

	// RepeatsMax bounds the repeats of one field, for the same reason.
	RepeatsMax = 100_000

	// headerBytesMax bounds the MSH segment, which is decoded several times and copied into the
	// acknowledgement.
	headerBytesMax = 16 << 10

	// escapeCountMax bounds the number in \.sp n\ and \.sk n\, so that text cannot grow much.
	escapeCountMax = 20

	// gapBytesMax bounds the NULs and white space that ReadFrame skips before a frame.
	gapBytesMax = 1 << 20

	// quoteRunesMax bounds a piece of a message that is quoted in a Fault.
	quoteRunesMax = 40
)
