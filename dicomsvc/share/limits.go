package share

import "time"

const (
	// ValidDefault is the life of a link whose request names none. ValidMax is the longest life.
	ValidDefault = 7 * 24 * time.Hour
	ValidMax     = 365 * 24 * time.Hour
	// StudiesMax is the most studies in one link.
	StudiesMax = 200
	// NoteMax is the most characters in a link's note.
	NoteMax = 200
	// RequestBytesMax bounds a Request in JSON.
	RequestBytesMax = 64 << 10
	// AttemptsMax is the number of wrong PINs in a row that locks a link.
	AttemptsMax = 10
	// KeptFor is how long an expired or revoked link stays in the list.
	KeptFor = 30 * 24 * time.Hour

	idBytes     = 10
	secretBytes = 20
	pinDigits   = 6

	// openBytesMax and openReadMax bound the request that opens a link.
	openBytesMax = 1 << 10
	openReadMax  = 10 * time.Second
	// catchUpMax is how long a request waits for the ring. It outlasts an election.
	catchUpMax = 4 * time.Second
	sweepEvery = time.Hour

	// cachedObjectMax is the largest de-identified object that is cached for a viewer. It holds an
	// unpacked ultrasound loop. fillingMax such objects are made at once.
	cachedObjectMax  = 96 << 20
	fillingMax       = 2
	contentsBytesMax = 256 << 20
	// listingsBytesMax holds the entries of about 30,000 instances. entryBytes and originalBytes
	// estimate what one item of a cache takes besides its data.
	listingsBytesMax = 32 << 20
	entryBytes       = 512
	originalBytes    = 256
)
