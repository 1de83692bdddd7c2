package retrieve

import "time"

const (
	// readBehindMax is how long a read that finds nothing where the catalog says waits to hear whether the catalog here is behind.
	readBehindMax = 2 * time.Second
	// probeTimeout is how long a read waits for a node that gossip calls down. It allows a new
	// connection between sites. A node that stays silent is not asked again for silentFor.
	probeTimeout = 500 * time.Millisecond
	silentFor    = time.Second
	// copyQuestionsMax bounds the packs that one search looks up in the off-ring copy, and copiedKept
	// the packs that are remembered as being there.
	copyQuestionsMax, copiedKept = 32, 1 << 16
	// copyAnswerMax bounds such a look-up, which goes on for the next search if it is late.
	copyAnswerMax = 10 * time.Second
	// gossipWarmUp is how long after its start a node may not yet have heard of a live node.
	gossipWarmUp = 15 * time.Second
	// manifestCacheBytes bounds the decoded manifests kept for metadata requests.
	manifestCacheBytes = 32 << 20
	// unsealedHeadersBytes bounds the headers kept of instances that are not sealed: those of some 2000 CT slices. Of one that is longer than
	// unsealedHeaderMax none is kept. headersAtOnce is how many are read at a time.
	unsealedHeadersBytes = 8 << 20
	unsealedHeaderMax    = 256 << 10
	HeadersAtOnce        = 32
	// headerGroupsAtOnce is how many groups of headers, of some 1 MiB each, are read at a time from a series that exceeds it.
	headerGroupsAtOnce = 4
	// fetchBytesMax is the largest object that is read and checked whole before it is sent.
	fetchBytesMax = 1 << 20
	// unhashedBytesMax is the largest compressed object that a whole read does not hash. An unhashed
	// read that changes to another copy starts again, and the client waits meanwhile.
	unhashedBytesMax = 1 << 30
	// aheadShared objects are made ready while others are sent, divided by the number of readers when one begins, since many of them keep disks, lines and
	// processors busy anyway; for each at least aheadMin and at most aheadMax.
	aheadShared = 16
	aheadMin    = 2
	aheadMax    = 8
)
