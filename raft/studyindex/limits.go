package studyindex

const (
	// TextBytesMax is how much of each text is searched and sorted by. DICOM allows less.
	TextBytesMax = 1024

	// These three shape the stored rows. A longer stride saves rows and multiplies a search's seeks.
	stride       = 3
	tailBytesMax = 24
	headBytes    = 4

	// Work is counted in steps from one key to the next.
	cardCost, seekCost = 6, 40
	// budgetFirst lets the first round fill a usual page.
	budgetFirst, budgetGrowth = 8000, 3
	// refsMax bounds a list of candidates in memory, at 16 bytes each.
	refsMax = 1 << 20
	// sortedMax is the most cards that are sorted in memory.
	sortedMax = 50_000
	// Each pass of a Scanner keeps passGrowth times as many matches as the one before.
	passGrowth = 8
	// A stream reads more refs with each seek, within these bounds.
	batchFirst, batchMax = 4, 128
)
