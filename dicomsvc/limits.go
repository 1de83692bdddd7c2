package dicomsvc

import "time"

const (
	// StaleAfter is how long a node has not heard of the rest of the ring when its answers say so: an election takes a tenth of it.
	StaleAfter = 10 * time.Second
	// offerItemsMax is how many commands go into one entry of the log.
	offerItemsMax = 256
	// offerTimeout bounds one proposal; without a quorum the offers are made again.
	offerTimeout = 10 * time.Second
	// offerRetryMax is the longest pause between offers while there is no quorum.
	offerRetryMax = 2 * time.Second
	// performedDecided is how long a message of a performed procedure step waits for the catalog's decision, which tells of
	// others that were first, before it is acknowledged without.
	performedDecided = time.Second
	// performedPatience is how long an N-SET waits for the N-CREATE before it, which its partner brings partnerOfferAfter when
	// the node that took it has died; performedLook is how often it looks.
	performedPatience = 2 * partnerOfferAfter
	performedLook     = 100 * time.Millisecond
	// workTriesMax is how often a change of planned work is tried when others are first.
	workTriesMax = 32
	// workPatience bounds one change of planned work, an election included.
	workPatience = 5 * time.Second
	// worklistKept is how long worklist items stay after the day for which they were planned, workitemKept how long workitems
	// stay once they are completed or canceled, unless somebody has a deletion lock; forgetWorkEvery is how often the leader looks.
	worklistKept    = 90 * 24 * time.Hour
	workitemKept    = 30 * 24 * time.Hour
	forgetWorkEvery = time.Hour
	// spansMax bounds the global subscriptions of an AE that are remembered, eventsAtOnce the events of one change.
	spansMax     = 16
	eventsAtOnce = 16
	// eventsAgain is how old events may be that a subscriber gets when it connects, and eventsAgainMax how many are looked at;
	// eventsPage is how many are read at once.
	eventsAgain    = time.Minute
	eventsAgainMax = 4096
	eventsPage     = 64
	// sealTick is how often due studies are looked for.
	sealTick = time.Second
	// commitmentTick is how often open Storage Commitment requests are looked for; one that waits is looked at again after
	// commitmentLookMin, then ever more rarely up to commitmentLookMax.
	commitmentTick    = 500 * time.Millisecond
	commitmentLookMin = time.Second
	commitmentLookMax = 15 * time.Second
	// commitmentUnknownMax is how long an instance may be unknown before it is reported as not there: its store may have been
	// acknowledged by a node whose offer is under way.
	commitmentUnknownMax = 30 * time.Second
	// commitmentPatience is when a request is answered although instances are still not safe enough: with a failure for them, so
	// that the modality sends them elsewhere.
	commitmentPatience = 24 * time.Hour
	// commitmentAnswerMax bounds the time between a request and the response to it, before which nothing is reported.
	commitmentAnswerMax = 30 * time.Second
	// commitmentHeldMax is how long a node remembers the association of a request that the ring does not list.
	commitmentHeldMax = time.Hour
	// commitmentRefusedMax is how often an AE may refuse a report before it is given up.
	commitmentRefusedMax = 5
	// commitmentListMax bounds the inflated list of a request: 4 MiB is what an association takes as a data set.
	commitmentListMax = 4 << 20
	// directReportMax bounds a report on the association of the request: its peer may be busy with something else.
	directReportMax = 10 * time.Second
	// worklistFetchMax bounds the entries of another worklist that are held in memory, worklistEveryMin how often it is asked, and worklistLook is when it is
	// looked whether one is due.
	worklistFetchMax = 10_000
	worklistEveryMin = 10 * time.Second
	worklistLook     = 5 * time.Second
	// reportersMax bounds the AEs that a node calls at once.
	reportersMax = 8
)
