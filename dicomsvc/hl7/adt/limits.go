package adt

import "time"

const (
	// patientsMax is the most PID segments in one message.
	patientsMax = 100
	// earliestYear is the first year of birth that is taken as one. Earlier years are placeholders.
	earliestYear = 1800
	// studiesNamedMax bounds the studies that an effect lists.
	studiesNamedMax = 100
	// sourceBytesMax bounds the description of a message in the reason of a correction.
	sourceBytesMax = 200
	// nameTermsMax and nameTermBytesMax bound the indexed names of one patient.
	nameTermsMax     = 64
	nameTermBytesMax = 128
	// readsMax is the number of look-ups and records after which Candidates tries no further start.
	readsMax = 10_000

	// watchEvery is how often a node looks whether it has taken over the feed, if nothing changes.
	watchEvery = 5 * time.Second
	// watchRetry is the pause after a failure.
	watchRetry = time.Second
	// watchPause lets changes gather, so that a busy ring is not examined after each store.
	watchPause = 20 * time.Millisecond
	// saveEvery is how often the position in the feed is stored.
	saveEvery = time.Minute
)
