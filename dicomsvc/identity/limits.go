package identity

import "time"

const (
	// groupMax bounds the identities of one person. A larger group comes from a placeholder ID that
	// a sender gives to many people.
	groupMax = 64
	// keyRunesMax is the length of the VR LO, which holds an ID and its issuer.
	keyRunesMax = 64
	// whyBytesMax bounds a reason.
	whyBytesMax = 2048
	// doubtsListedMax bounds the raised doubts in one list, and proposalsListedMax the proposals.
	// Others appear as these are answered.
	doubtsListedMax    = 1000
	proposalsListedMax = 200
	// namesakesMax bounds the patients that are proposed as one person. More of them are placeholders.
	namesakesMax = 16
	// rareNameMax bounds the patients with one name, for a sure duplicate. With more, two of them may well
	// share a birth date.
	rareNameMax = 64
	// uncheckedPagesMax bounds the pages of changes that a list reads ahead of the check.
	uncheckedPagesMax = 4
	// scannedMax bounds the patients that a list reads itself, while the marks are incomplete.
	scannedMax = 20_000
	// awaitingIndexMax bounds the patients who are compared again once the birth dates are indexed.
	awaitingIndexMax = 10_000
	// checkEvery is how often a node checks the studies that have changed. Each time it also judges
	// sweptAtOnce doubted studies again, and walkedAtOnce studies of a walk.
	checkEvery   = time.Second
	sweptAtOnce  = 32
	walkedAtOnce = 256
	// reviewedAtOnce is how many patients share one search for duplicates.
	reviewedAtOnce = 64
	// unsavedMax is how many changes another node may have to check again.
	unsavedMax = 256
	// witnessesMax bounds the descriptions of one patient with which a study is compared.
	witnessesMax = 16
	// erasureEvery is how often a node looks for erased studies.
	erasureEvery = 2 * time.Second
	// removedAtOnce bounds the removals in one proposal.
	removedAtOnce = 512
)
