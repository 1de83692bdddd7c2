package workflow

import (
	"time"

	"osteon/dicomsvc/backlog"
)

const (
	// performedDecided is how long a message of a performed procedure step waits for the catalog's decision, which tells of
	// others that were first, before it is acknowledged without.
	performedDecided = time.Second
	// performedPatience is how long an N-SET waits for the N-CREATE before it, which its partner brings partnerOfferAfter when
	// the node that took it has died; performedLook is how often it looks.
	performedPatience = 2 * backlog.PartnerOfferAfter
	performedLook     = 100 * time.Millisecond
	// workPatience bounds one change of planned work, an election included.
	workPatience = 5 * time.Second
	// worklistKept is how long worklist items stay after the day for which they were planned, workitemKept how long workitems
	// stay once they are completed or canceled, unless somebody has a deletion lock.
	worklistKept = 90 * 24 * time.Hour
	workitemKept = 30 * 24 * time.Hour
	// orderedLateMax is how long after a study's arrival an order may lie that has only its number.
	orderedLateMax = 30 * 24 * time.Hour
	// numberedMax bounds the entries that count for one accession number.
	numberedMax = 64
	// Arrivals looks every arrivalsEvery. A node that takes over repeats the last arrivalsAgain changes.
	arrivalsEvery = 2 * time.Second
	arrivalsAgain = 4096
	// To explain an empty worklist, a query is repeated without each of up to explainedKeysMax keys.
	// Each repeat reads up to explainedReadMax entries, and counts up to explainedCountMax matches.
	explainedKeysMax, explainedReadMax, explainedCountMax = 8, 500, 10
	// patientsCachedMax bounds the patients that one call remembers.
	patientsCachedMax = 4096
	// valuesIndexedMax bounds the indexed values of one attribute of a record.
	valuesIndexedMax = 128
	// A name that more than namesakesMax patients have is found sooner in the open work itself.
	namesakesMax = 4096
	// nameStartBytes is how much of a corrected name is kept in memory.
	nameStartBytes = 4
	// birthStartBytes keeps the term of a corrected birth date up to its month.
	birthStartBytes = 7
	// Every classifyEvery, the index follows up to classifyAtOnce work events.
	classifyEvery  = 5 * time.Second
	classifyAtOnce = 256
	// spansMax bounds the global subscriptions of an AE that are remembered, eventsAtOnce the events of one change.
	spansMax     = 16
	eventsAtOnce = 16
	// eventsAgain is how old events may be that a subscriber gets when it connects, and eventsAgainMax how many are looked at;
	// eventsPage is how many are read at once.
	eventsAgain    = time.Minute
	eventsAgainMax = 4096
	eventsPage     = 64
	// worklistFetchMax bounds the entries of another worklist that are held in memory, worklistEveryMin how often it is asked, and worklistLook is when it is
	// looked whether one is due.
	worklistFetchMax = 10_000
	worklistEveryMin = 10 * time.Second
	worklistLook     = 5 * time.Second
)
