package query

import "time"

const (
	// instancesPage is how many instances of a retrieve request are listed at once at first; each further page of a
	// study has twice as many, up to instancesPageMax, two of which take some 20 MB.
	instancesPage    = 512
	instancesPageMax = 8192
	// readerLease is how long a query under way keeps its reader, which holds a snapshot of the database;
	// then it goes on with a new one.
	readerLease = 10 * time.Second
	// headersMatchedMax is how many instances a query holds while it reads their headers: some 15 MB.
	// A query that names no patient, study or series may read them in headersSeriesMax series, each of
	// which can take a read from another site. It gets headersReturnedMax series if no key has a value.
	headersMatchedMax  = 5000
	headersSeriesMax   = 1000
	headersReturnedMax = 20
	// arrivalPauseMin and arrivalPauseMax bound the growing pause between two looks for the instances
	// that a migration has fetched.
	arrivalPauseMin, arrivalPauseMax = 10 * time.Millisecond, 500 * time.Millisecond
	// openFor is how long after its last image a study may get another; see wasOpen.
	openFor = time.Hour
	// heardAtOnce is how many studies of one retrieval the other nodes are asked about at a time.
	heardAtOnce = 16
	// selectionMax bounds the unique keys of one retrieve request.
	selectionMax = 10000
	// scopeKnownMax bounds the studies of which one call remembers whether the caller's view covers them.
	scopeKnownMax = 10000
	// sitesCachedMax bounds the studies whose site is remembered, which take some 15 MB.
	sitesCachedMax = 100_000
)
