package importer

import "time"

const (
	// moveKept is how long the choice of an incomplete fetch applies to late files. Archives queue
	// their C-MOVEs, and some read from tape.
	moveKept = time.Hour
	// traceKept is how long after the start of a fetch its late files are refused.
	traceKept = 30 * 24 * time.Hour
	// wantedKept is how long the files may take that a fetch without a Choice has asked for.
	wantedKept = 24 * time.Hour
	// traceBatchMax is how many traces are written at once.
	traceBatchMax = 256
	// moveLease is how long a fetch counts as running after its last renewal.
	moveLease      = 2 * time.Minute
	moveRenewEvery = 20 * time.Second
	// moveWriteTimeout outlasts an election.
	moveWriteTimeout = 10 * time.Second
	// refusedMax bounds the refusals that a fetch explains. Each one rewrites the fetch's record.
	refusedMax = 200
	// PreviewBytes is how much of a file a preview needs as a rule.
	PreviewBytes = 256 << 10
	// memoryBytesMax is how much of an upload a spool keeps in memory before it uses the disk.
	memoryBytesMax = 2 << 20
	// spoolStepBytes is how much a spool reads from its source at a time.
	spoolStepBytes = 64 << 10
	// diskFreeBytesMin is the space that spools leave for the node's databases. A spool checks it
	// after every diskCheckBytes.
	diskFreeBytesMin = 1 << 30
	diskCheckBytes   = 16 << 20
	// nestingMax bounds archives inside archives. People zip ISO images, and zip a few of those.
	nestingMax = 3
	// parallelFiles is how many files of an archive are stored at once. Each waits for two syncs.
	parallelFiles = 4
	// parallelDocuments is how many documents a node wraps at once. Each may hold a decoded picture.
	parallelDocuments = 2
	// parallelArchives is how many archives a node unpacks at once. Each may hold a large dictionary.
	parallelArchives = 2
	// documentLocks is the number of locks that keep equal documents apart.
	documentLocks = 61
	// textBytesMax bounds an attribute in a Result, as the catalog bounds it.
	textBytesMax = 1 << 10
	// inflatedBytesMax bounds a deflated data set that gets another patient, as ingest bounds others.
	inflatedBytesMax = 2 << 30
	// matchesMax bounds the search for a target.
	matchesMax = 1000
)
