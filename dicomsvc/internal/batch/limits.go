package batch

import "time"

const (
	// studiesMax bounds a batch. Each study has a record in the catalog until the batch expires.
	studiesMax = 50_000
	// sharedMax bounds a batch that shares, because one answer holds all its links.
	sharedMax = 1000
	// uidBytesMax is above the standard's 64, because the archive stores longer UIDs too.
	uidBytesMax = 256
	// runningMax bounds the batches of one owner that the ring works on.
	runningMax = 20
	// reasonMax is the most characters in the reason for a hold.
	reasonMax = 200
	keptFor   = 30 * 24 * time.Hour

	// A preview reads previewedMax studies, lists the series of detailedMax, and names namedMax patients.
	previewedMax, detailedMax, namedMax = 1000, 20, 5

	// listedMax bounds the batches in a list, apart from those that run.
	listedMax = 20
	// problemsMax is the size of a page of problems.
	problemsMax = 200

	// A ZIP ends at either of these limits. That bounds its directory, which is kept in memory, and
	// what a broken download must repeat.
	partStudiesMax   = 500
	partInstancesMax = 100_000

	stepEvery = time.Second
	// restEvery is how often the sends that wait for the rest of a study are looked at.
	restEvery = 10 * time.Second
	// turnMax is how many studies a batch handles before the next batch has its turn. It also bounds
	// a batch's entries in the outgoing queue, so that an urgent send does not wait for thousands.
	turnMax = 32
	// roundsMax is how many turns a batch gets before the node checks that it still owns the job.
	roundsMax = 16
)
