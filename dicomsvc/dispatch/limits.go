package dispatch

import "time"

const (
	// ItemsMax bounds the studies or the entries that one request names.
	ItemsMax = 1000
	// ListedMax bounds the entries of one listing.
	ListedMax = 1000
	// CountMax is where counting a queue stops.
	CountMax = 100_000
	// problemsMax is how many held-back or failed objects an entry names. All of them are counted.
	problemsMax = 100
	// uidBytesMax is above the standard's 64, because the archive stores longer UIDs too.
	uidBytesMax = 256

	// tick is how often the queues are checked, and how often a sender records its progress.
	tick = time.Second
	// commitTimeout bounds one change of a record, and racesMax its attempts.
	commitTimeout = 10 * time.Second
	racesMax      = 10
	// page is how many records are read in one step.
	page = 256
	// editsAtOnce is how many entries a retry or a cancellation changes side by side.
	editsAtOnce = 64

	// refusalsMax is how often a study is offered to a destination that refuses it.
	refusalsMax = 5
	// A study fails once its destination was unreachable at unreachableTries attempts, and the study
	// has waited for unreachableFor. That outlasts a long weekend.
	unreachableTries = 10
	unreachableFor   = 96 * time.Hour
	// pauseMax is the longest pause of an unreachable destination.
	pauseMax = 5 * time.Minute
	// doneKept is how long a finished entry is listed, and remembers what its destination has.
	doneKept   = 7 * 24 * time.Hour
	sweepEvery = 10 * time.Minute

	// stowInstancesMax and stowBytesMax bound one STOW-RS request, whose objects are all open at once.
	// A larger instance travels alone.
	stowInstancesMax = 32
	stowBytesMax     = 32 << 20
)
