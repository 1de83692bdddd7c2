package reports

import "time"

const (
	// WaitMax is how long a report waits for its images. An ORU feed also carries results that
	// never get any, and those must not fill the catalog.
	WaitMax = 90 * 24 * time.Hour

	// reportsMax bounds the OBR segments of one message, and pdfsMax the PDFs of one report.
	reportsMax = 100
	pdfsMax    = 50

	// sectionsMax bounds the content items of a report. Later sections are joined to the last one.
	sectionsMax = 500

	// textBytesMax bounds the text of a report. DICOMweb would not render a longer value.
	textBytesMax = 4 << 20

	// studiesMax bounds the studies that are looked at for one accession number.
	studiesMax = 1000

	// partBytes is the size of one piece of a waiting report, well below catalog.MaxWorkBytes.
	partBytes = 512 << 10

	// passEvery is the time between looks at the change feed. Doubtful reports are tried again
	// every doubtPasses passes, because a new link is not in that feed. All waiting reports are
	// tried again, or expired, every sweepPasses passes.
	passEvery   = 500 * time.Millisecond
	doubtPasses = 20
	sweepPasses = int(6 * time.Hour / passEvery)

	// The lengths of DICOM's LO and SH values, in bytes.
	loBytesMax = 64
	shBytesMax = 16
)
