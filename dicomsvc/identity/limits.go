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
	// triesMax bounds the attempts at a change that races with others.
	triesMax = 8
	// doubtsListedMax bounds the raised doubts in one list, and proposalsListedMax the proposals.
	// Others appear as these are answered.
	doubtsListedMax    = 1000
	proposalsListedMax = 200
	// namesakesMax bounds the patients with one name, birth date and sex that are proposed as one
	// person. More of them are placeholders, such as those of unidentified patients.
	namesakesMax = 16
	// changesAtOnce is the page size for reading the change feed.
	changesAtOnce = 1024
	// changesInCallMax bounds the changes that a list reads itself. It leaves more to a new scan.
	changesInCallMax = 16 * changesAtOnce
	// scanWait is how long a list waits for the scan of all patients.
	scanWait = 5 * time.Second
	// erasureEvery is how often a node looks for erased studies. After a failure, the pause doubles
	// up to erasureRetryMax.
	erasureEvery    = 2 * time.Second
	erasureRetryMax = time.Minute
	// removedAtOnce bounds the removals in one proposal.
	removedAtOnce = 512
	// clockSkewMax is how far a message's receipt time may lie after an erasure and still count as
	// earlier. The two times come from different nodes.
	clockSkewMax = 10 * time.Second
)
