package repair

import "time"

const (
	// repairWaitMax bounds one pause for the sake of the rate.
	repairWaitMax = 10 * time.Second
	// mendRetry is the pause between two rounds over damage that could not be mended.
	mendRetry = 30 * time.Second
	// scrubLook and scrubLookMax are the shortest and the longest time until the scrubber looks whether something is due.
	scrubLook    = time.Second
	scrubLookMax = time.Minute
	// scrubPage is how many packs are listed at once; scrubSaveEvery is how often it is written down how far the scrubber has come.
	scrubPage      = 64
	scrubSaveEvery = 10 * time.Second
	// scrubBatch is how many packs the readers of the disks share out at once.
	scrubBatch = 2048
	// A disk is read scrubHeadroom times as fast as its deadline needs, because parts differ in size
	// and readers wait for each other. scrubDiskRateMin is the least, in bytes a second.
	scrubHeadroom    = 4
	scrubDiskRateMin = 4 << 20
	// A round is reported as late if it lags by one part in scrubLateShare of its time after the node
	// has been reading for scrubLateAfter.
	scrubLateShare = 20
	scrubLateAfter = time.Hour
	// A comparison that nobody waits for rests after compareAtOnce packs or files, for compareRest
	// each. compareRestMax lets it end within half of compareEvery.
	compareAtOnce  = 4096
	compareRest    = 4 * time.Millisecond
	compareRestMax = compareEvery / (4 * patrolParts)
	// surveyPacksMax bounds the packs that one survey plans for. Their groups share that number,
	// but beyond surveyGroupsMax groups the shares get no smaller.
	surveyPacksMax  = 8192
	surveyGroupsMax = 32
	// clockSlack is how far the beginning of a round may lie ahead before the clock is taken to have been wrong.
	clockSlack = time.Minute
	// compareFirst and compareEvery are when the shards on the disk are held against the catalog, compareAgain is when that is tried
	// again after the ring could not be asked.
	compareFirst = time.Minute
	compareEvery = 24 * time.Hour
	compareAgain = 10 * time.Minute
	// damagedMax bounds the damaged shards that are remembered; a new round finds the others.
	damagedMax = 4096
	// mendAgainMin and mendAgainMax are the shortest and the longest pause before a damaged shard that could not be mended is
	// tried again.
	mendAgainMin = 5 * time.Second
	mendAgainMax = 5 * time.Minute
	// repairTick is how often the nodes are looked at, and how often the packs are surveyed at most while shards wait for repair; that takes one
	// part in surveyShare of the time. repairIdle is how often it is done otherwise.
	repairTick  = 2 * time.Second
	surveyShare = 20
	repairIdle  = 10 * time.Minute
	// repairSettle is how long a node must be away before anything of it is made again: a process that is started anew costs nothing.
	repairSettle = 15 * time.Second
	// repairStall is how long moves wait while not one lost shard is made again: longer than a large one takes at the usual rate. Those that are left then
	// cannot be made, and may never be.
	repairStall = 30 * time.Minute
	// marginSoon is how many shards beyond those that it takes a pack may have left before its repair waits for no grace.
	marginSoon = 1
	// repairRound is when the most urgent shards are looked for again, repairJobsMax how many are listed until then, repairsAtOnce how many a
	// node makes at a time: those of small packs wait for syncs and the ring, not for bytes.
	repairRound   = 30 * time.Second
	repairJobsMax = 1024
	repairsAtOnce = 4
	// levelMargin is how much emptier than the ring a node must be, as a part of its disk, before old shards move to it: more than the free space
	// that nodes tell each other is rounded.
	levelMargin = 0.1
	// retryMin and retryMax bound the backoff after a shard could not be rebuilt.
	retryMin = 2 * time.Second
	retryMax = 5 * time.Minute
	// quorumTimeout bounds the check that the ring can decide, before shards are rebuilt.
	quorumTimeout = 10 * time.Second
	// relocateTriesMax is how often the move of a shard is proposed while others of its pack move too.
	relocateTriesMax = 8
	// strayRest is how long a shard stays whose move the ring may still decide.
	strayRest = time.Minute
	// straysMax bounds how many of them are remembered; the next comparison of disk and catalog finds the others.
	straysMax = 1 << 16
)
