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

// The limits of upload links.
const (
	// quotaDefault holds a dual-layer DVD. quotaMax bounds what one leaked link can cost.
	quotaDefault = 10e9
	quotaMax     = 1e12
	// uploadsMax bounds the uploads that one link may begin, and so the size of its record.
	uploadsMax = 1000
	// nameMax and messageMax bound the sender's texts in characters, and offerBytesMax their JSON.
	nameMax       = 255
	messageMax    = 1000
	offerBytesMax = 16 << 10
	// idleFor is how long an unfinished upload stays. A whole one waits for a curator, and becomes a
	// question after as long.
	idleFor = 24 * time.Hour
	// pieceReadMax lets a piece arrive at 56 kbit/s.
	pieceReadMax = 10 * time.Minute
	// A node holds at most arrivingMax pieces in memory, and arrivingPerLinkMax of one link.
	arrivingMax        = 16
	arrivingPerLinkMax = 4
	// leaseFor is how long the import of a node that died keeps other curators waiting.
	leaseFor  = 2 * time.Minute
	tendEvery = time.Minute
	// inspectionsMax keeps a file that crashes a node from doing so for ever.
	inspectionsMax = 2
	// namedBytesMax bounds the patients and studies in an upload's record: about 1,000 of them.
	namedBytesMax = 64 << 10
	// AcceptanceBytesMax bounds an Acceptance in JSON.
	AcceptanceBytesMax = 1 << 20
)

// The limits of the letterhead, which must fit in one setting.
const (
	hospitalNameMax = 120
	contactMax      = 500
	logoBytesMax    = 160 << 10
	logoSideMax     = 4096
	// LetterheadBytesMax bounds a Letterhead in JSON.
	LetterheadBytesMax = 1 << 20
)
