package prefetch

import "time"

const (
	// ahead is how long before an appointment its studies are warmed. It leaves a night for a slow
	// line.
	ahead = 48 * time.Hour
	// behind is how long after an appointment its studies are kept warm, for the report.
	behind = 24 * time.Hour
	// overdue is how long after its time an appointment ranks before those that are still to come.
	// An urgent order is due when it arrives, so it is always slightly in the past.
	overdue = 2 * time.Hour

	// sameModalityMax and othersMax bound the studies that one appointment warms.
	sameModalityMax = 3
	othersMax       = 2
	// hotPart says that the studies may fill one in so many bytes of the space for hot copies.
	// Without this limit, they would evict each other and be fetched again without end.
	hotPart = 2

	// lookEvery is how often a node looks for new appointments.
	lookEvery = 5 * time.Second
	// chooseEvery is how often an appointment's studies are chosen again, to follow new studies,
	// merges and links.
	chooseEvery = time.Minute
	// urgentMax is how many appointments get that interval. Later ones get a multiple of it.
	urgentMax = 64
	// chooseAtOnce bounds the choices of one pass. The most urgent appointments come first.
	chooseAtOnce = 128
	// retryAfter is the wait before a node asks again for a study that has not arrived.
	retryAfter = 30 * time.Second
	// touchEvery is how often the hot copies of an arrived study are checked and marked as used.
	touchEvery = 15 * time.Minute
	// urgentStudies is how many studies get those two intervals. Later ones get a multiple of them,
	// up to askAgainMax.
	urgentStudies = 256
	askAgainMax   = 2 * time.Hour
)
