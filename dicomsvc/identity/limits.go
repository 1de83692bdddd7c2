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
	// namesakesMax bounds the patients with one name, birth date and sex that are proposed as one
	// person. More of them are placeholders, such as those of unidentified patients.
	namesakesMax = 16
	// alikeMax bounds the patients with one name and birth date whose sex is compared.
	alikeMax = 4 * namesakesMax
	// uncheckedPagesMax bounds the pages of changes that a list reads ahead of the check.
	uncheckedPagesMax = 4
	// pagesInCallMax bounds the pages of changes that a list reads itself. It leaves more to a new scan.
	pagesInCallMax = 64
	// scanWait is how long a list waits for the scan of all patients.
	scanWait = 5 * time.Second
	// checkEvery is how often a node checks the studies that have changed. Each time it also judges
	// sweptAtOnce doubted studies again, and walkedAtOnce studies of a walk.
	checkEvery   = time.Second
	sweptAtOnce  = 32
	walkedAtOnce = 256
	// unsavedMax is how many changes another node may have to check again.
	unsavedMax = 256
	// witnessesMax bounds the descriptions of one patient with which a study is compared.
	witnessesMax = 16
	// erasureEvery is how often a node looks for erased studies.
	erasureEvery = 2 * time.Second
	// removedAtOnce bounds the removals in one proposal.
	removedAtOnce = 512
)
