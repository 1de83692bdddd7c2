package notify

import "time"

const (
	// forwardedFor is how long a performed procedure step or a notification is offered to an AE that says that it cannot take it now.
	forwardedFor = 72 * time.Hour
	// feedLag is how far the record of what an AE was told may stay behind the feed while there is nothing to tell.
	// It is far below catalog.WorkEventsKept, so that a node which takes over sees no false gap.
	feedLag = 1024
	// availabilityMax is how many instances one notification names: some 400 KiB.
	availabilityMax = 2048
	// Timeout bounds one run of a task. Another node takes the task over errandMargin later, or
	// after errandMargin alone if the first node is down.
	Timeout      = time.Minute
	errandMargin = 15 * time.Second
	// errandPauseMin and errandPauseMax are the shortest and the longest pause after a failure.
	errandPauseMin = 5 * time.Second
	errandPauseMax = 15 * time.Minute
	// releaseTimeout bounds the orderly end of an association.
	releaseTimeout = 5 * time.Second
	// feedTick is how often feeds are checked for new entries.
	feedTick = time.Second
	// changesPage is how many entries of the change feed are read at once.
	changesPage = 256
	// proposeTimeout bounds one proposal, and proposeRetry is the interval before the next attempt.
	proposeTimeout = 10 * time.Second
	proposeRetry   = 2 * time.Second
)
