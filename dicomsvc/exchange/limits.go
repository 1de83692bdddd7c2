package exchange

import "time"

const (
	// deliveryTick is how often the queue is checked for studies that are due.
	deliveryTick = time.Second
	// proposeTimeout bounds one change of the queue.
	proposeTimeout = 10 * time.Second
	// deliveryTriesMax is how often an AE that does not take a study is tried with growing pauses. deliveryPatience is the pause from then on, and how long it may
	// take to report whether it takes charge of one: some archives do that at night.
	deliveryTriesMax = 10
	deliveryPatience = 24 * time.Hour
	// deliveriesAtOnce is how many studies an AE is sent before the node looks anew what it is owed. These looks take one part in deliveryLookShare of the
	// time, unless it would be more than deliveryLookMax to the next.
	deliveriesAtOnce  = 1000
	deliveryLookShare = 20
	deliveryLookMax   = 30 * time.Second
	// deliveryPart is how many instances of a study are sent before the node looks where the next ones are, and commitmentReferences how many one
	// request names: some 1.6 MB of the 4 that peers take.
	deliveryPart         = 1000
	commitmentReferences = 10_000
	// deliveredPartsMax is how many series and instances of a study are noted each for itself once an AE has them, some 5 KB; beyond that only the series.
	// deliveredKept is for how long: most of what comes late comes within days.
	deliveredPartsMax = 500
	deliveredKept     = 7 * 24 * time.Hour
	// unfinishedPartsMax replaces deliveredPartsMax while the rest of a study is awaited, some 43 KB.
	unfinishedPartsMax = 4000
	// deliveredHiddenMax bounds the rejected instances that a note names, some 16 KB.
	deliveredHiddenMax = 1500
	// startSlack is how long before a subscription a study may have arrived that was stable only after it.
	startSlack = time.Hour
	// commitmentStay is how long the association of a request stays for the report, and commitmentStayLook how often it is asked whether that came elsewhere.
	commitmentStay     = 3 * time.Second
	commitmentStayLook = 250 * time.Millisecond
	// fetchPatience is how long another archive may be silent while it looks for studies or sends them: some fetch them from tape first, and
	// tell nothing while they send. A peer that is gone is noticed in 45 s all the same.
	fetchPatience = 15 * time.Minute
	// An attempt stops asking for single series and instances once restFailuresMin requests in a row
	// have failed and nothing has come for restTimeout.
	restFailuresMin = 3
	restTimeout     = 2 * time.Minute
	// fetchSettle is how long the catalog here may take to know what another node received by a C-MOVE, and fetchLook how often it is asked.
	fetchSettle = 30 * time.Second
	fetchLook   = 100 * time.Millisecond
)
