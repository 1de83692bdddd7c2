package route

import "time"

const (
	// RulesMax bounds the work that one stable study causes.
	RulesMax = 200
	// ConditionBytesMax leaves room for a list of a few hundred Patient IDs.
	ConditionBytesMax = 16 << 10
	// TestDefault and TestMax are the numbers of studies that a dry run looks at. It reads the list
	// of instances of each.
	TestDefault = 200
	TestMax     = 10_000

	// editsMax and editBytesMax keep the edits of a rule within one correction.
	editsMax     = 32
	editBytesMax = 4 << 10
	// seenMax bounds the series that are remembered so that their header is read only once.
	seenMax = 10_000
	// unreadableFor is how long a series that cannot be read holds up the rules for later ones.
	unreadableFor = time.Minute
	// routesWaitFor is how long routes wait while the rules for devices cannot be applied.
	routesWaitFor = 5 * time.Minute
	// clockSlack allows for the clock of the node that has received a series.
	clockSlack = 10 * time.Minute

	nameBytesMax = 64
	urlBytesMax  = 2048

	// costMax stops a condition that would hold up the other rules. It counts steps of evaluation.
	costMax = 100_000
	// nestingMax bounds the depth of loops such as exists and all.
	nestingMax = 3

	tick = 500 * time.Millisecond
	// pagesPerTick keeps one rule's backlog from delaying the other rules.
	pagesPerTick = 8
	// cursorLag is how many changes may pass without a match before the cursor is stored anyway.
	cursorLag = 1024

	// marksKept is how long a rule remembers a study. Results return well within that time.
	marksKept = 30 * 24 * time.Hour
	// faultsShown is how many of a rule's latest faults its status lists.
	faultsShown = 10
)
