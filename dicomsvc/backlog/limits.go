package backlog

import "time"

const (
	// OfferEvery and OfferItemsMax batch the catalog entries of fresh instances: one Raft
	// entry carries what arrived in that time.
	OfferEvery    = 50 * time.Millisecond
	OfferItemsMax = 256
	// offerPauseMax bounds that time in rings of several nodes.
	offerPauseMax = 150 * time.Millisecond
	// PartnerOfferAfter is how long the second holder leaves the offer to the receiver.
	PartnerOfferAfter = 2 * time.Second
	// offerTimeout bounds one proposal; without a quorum the offers are made again.
	offerTimeout = 10 * time.Second
	// offerRetryMax is the longest pause between offers while there is no quorum.
	offerRetryMax = 2 * time.Second
	// replayAtOnce is how many journalled objects are looked up at once at the start.
	replayAtOnce = 4096
	// offerPruneMax bounds the entries that wait for another node's offer and are looked up in the
	// catalog at once.
	offerPruneMax = 1024
	// offerAgainAfter is when an item that the catalog refused as malformed is offered again: a newer
	// program may take it.
	offerAgainAfter = time.Hour
	// readAgainAfter is when an item is looked at again whose note, or whose bytes if it is a rejection note, could not be read.
	readAgainAfter = 30 * time.Second
	// pendingBehind is how many entries may wait before senders are held back, each until the catalog has taken the next batch and for holdBackMax at most.
	// Nobody is once the catalog has taken none for that long: it is not slow then, but out of reach.
	pendingBehind = 16 * OfferItemsMax
	holdBackMax   = 500 * time.Millisecond
	// pendingItemsMax is how many entries wait in memory, some 4 KB each with their place in the overlay.
	// The rest wait on disk; see overflow.
	pendingItemsMax = 16384
	// Beyond overlayItemsMax waiting items, a read of a subject goes through its own items only. It
	// shares the overlay if the subject has more than one in subjectShare of the items, or once the
	// catalog has not moved for standsStillAfter.
	overlayItemsMax  = 2 * OfferItemsMax
	subjectShare     = 8
	standsStillAfter = 10 * time.Second
	// One offer takes up to messagesAtOnce messages, and no more once it has offerMessageBytes. It gets
	// offerTimePerMiB beyond offerTimeout, so that a large message passes a slow line.
	messagesAtOnce    = 256
	offerMessageBytes = 4 << 20
	offerTimePerMiB   = 4 * time.Second
	// messageBytesMax bounds a message. The largest is an HL7 message of 32 MiB with its records.
	messageBytesMax = 34 << 20
	// noteWait is how long the sender of a rejection note waits for its effect.
	noteWait = 2 * time.Second
	// mendRetry is the pause between two rounds over journal records that could not be mended.
	mendRetry = 30 * time.Second
	// mendCompareFirst and mendCompareEvery are when the catalog's list of what this node holds is compared
	// with its journal: for the first time when a restarted ring has applied its log again.
	mendCompareFirst = time.Minute
	mendCompareEvery = 30 * time.Minute
	// mendItemsMax bounds the missing records of one comparison; the next finds the others.
	mendItemsMax = 4096
	// copyOutAtOnce is how many large spooled instances are copied to another site at a time. Small
	// ones wait for the round trip and not for the line, so four of copyOutSmall count as one.
	copyOutAtOnce = 8
	copyOutSmall  = 64 << 10
	copyOutLarge  = 4 * copyOutSmall
	// copyOutMax bounds how long other offers wait for that, and copyOutAgain is when it is tried again after nobody took anything.
	copyOutMax   = 20 * time.Second
	copyOutAgain = time.Second
	// copyOutPatience is how long spooled instances wait for another site while the ring answers, and
	// copyOutDown how long if that site seems to be down. A sender who awaits the catalog outlasts the latter.
	copyOutPatience = 30 * time.Second
	copyOutDown     = 2 * time.Second
)

// catchUpMax is how long an offer of spooled instances waits to hear whether the ring can be reached.
const catchUpMax = 2 * time.Second
