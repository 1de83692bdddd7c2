package curate

import (
	"time"

	"osteon/raft/catalog"
)

const (
	// retentionTick is how often the leader looks for studies whose retention is over; it hides and deletes retentionAtOnce then, so that a
	// wrong rule or clock is noticed before much is hidden. retentionGrace is how long hidden studies stay.
	retentionTick   = time.Hour
	retentionAtOnce = 500
	retentionGrace  = 30 * 24 * time.Hour
	// retentionJudgedMax is how many old studies the leader judges in one step of a round.
	retentionJudgedMax = 100_000
	// undoAtOnce bounds one log entry of a bulk undo: its corrections plus the studies they rewrite.
	undoAtOnce = 128
	// FollowUndos leaves an undo to the node that took it for undoHookTime, so that the two seldom
	// race. One call removes up to undoNotesAtOnce notes.
	undoHookTime    = 2 * time.Second
	undoNotesAtOnce = 256
	// undoReasonBytesMax is the longest text that the catalog stores.
	undoReasonBytesMax = 1024
	// noteLag is how long a rejection note may be in coming after it has taken effect, before it counts as lost.
	noteLag = 10 * time.Minute
	// noteReferences is how many instances one note rejects: some 1 MiB.
	noteReferences = 4096
	// differenceMax is how many characters of a value are shown to whoever compares two versions.
	differenceMax = 200
	// contentTick is how often versions in quality control are compared with what is served, contentAtOnce how many then; contentAgain is when one is tried
	// again that could not be read. contentKnownMax bounds those of which a node remembers that they differ: some 6 MB.
	contentTick     = 10 * time.Second
	contentAtOnce   = 16
	contentAgain    = 10 * time.Minute
	contentKnownMax = 100_000
)

// moveCopyTimeout bounds the move of a copied image, which goes on after its caller has left.
const moveCopyTimeout = time.Minute

// A person waits while a move reads the objects that may refer to its images. The series that are
// left after referrersReadMax objects, or after referrersTimeout, are named as unchecked.
const (
	referrersReadMax = 1000
	referrersTimeout = 5 * time.Second
)

const (
	// resentMax bounds the versions of one answer, so that two bytes can number its corrections.
	// The other versions stay in question.
	resentMax = 20_000
	// decidedAtOnce bounds the corrections of one log entry, for which other entries wait.
	decidedAtOnce = 256
	// differingValuesMax is how many pairs of values a resend shows for one attribute.
	differingValuesMax = 4
	// A device may correct a study for trustedFor. Its resend counts as complete after a
	// resendTick without a further version.
	trustedFor = catalog.ResendTrustedFor
	resendTick = 3 * time.Second
)

const (
	// Every describeTick, the leader updates the values of up to describedAtOnce changed studies. One log
	// entry has as many series. A study with an unreadable header waits for describeRetry.
	describeTick    = time.Second
	describedAtOnce = 64
	describeRetry   = time.Minute
	// describePatience is how long a person's decision waits for the new values.
	describePatience = 5 * time.Second
)

// movesSoughtAtOnce bounds the corrections that one call of mayHaveMoves reads.
const movesSoughtAtOnce = 1000
