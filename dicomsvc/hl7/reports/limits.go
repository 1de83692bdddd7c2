package reports

import "time"

const (
	// AskAfter is how long a report waits for its images before it becomes a question.
	AskAfter = 24 * time.Hour

	// reportsMax bounds the OBR segments of one message, and documentsMax the files of one report.
	reportsMax   = 100
	documentsMax = 50

	// rtfsMax bounds the RTF documents of one section. Some senders make one of each line.
	rtfsMax = 1000

	// documentOrdersMax bounds the OBR segments of an MDM message. Each gets a copy of the document.
	documentOrdersMax = 20

	// sectionsMax bounds the content items of a report. Later sections are joined to the last one.
	sectionsMax = 500

	// textBytesMax bounds the text of a report. DICOMweb would not render a longer value.
	textBytesMax = 4 << 20

	// objectBytesMax bounds a stored object of a report that is read back.
	objectBytesMax = 128 << 20

	// studiesMax bounds the studies that are looked at for one accession number.
	studiesMax = 1000

	// partBytes is the size of one piece of a waiting report, well below catalog.MaxWorkBytes.
	partBytes = 512 << 10

	// passEvery is the time between looks at the change feed. Doubtful reports are tried again
	// every doubtPasses passes, because a new link is not in that feed. All waiting reports are
	// tried again every sweepPasses passes.
	passEvery   = 500 * time.Millisecond
	doubtPasses = 20
	sweepPasses = int(6 * time.Hour / passEvery)
	// roundAtOnce bounds the reports that one pass tries for each of these two reasons.
	roundAtOnce = 16

	// changesAgain is how far back in the change feed a node begins when it takes the job over.
	changesAgain = 10_000

	// The lengths of DICOM's LO and SH values, in bytes.
	loBytesMax = 64
	shBytesMax = 16
)
