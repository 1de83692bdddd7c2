package seal

import (
	"time"

	"osteon/raft/catalog"
)

const (
	// sealTick and sealTickMin are the longest and the shortest pause between two looks for due
	// studies. A look reads every unsealed study, so each of them is worth sealLookShare of pause.
	sealTick      = time.Second
	sealTickMin   = 200 * time.Millisecond
	sealLookShare = 250 * time.Microsecond
	// sealAhead is how many versions an encode opens and reads while it writes one. Each takes two
	// reads of a disk, or two round trips to another node.
	sealAhead = 3
	// proposeTimeout bounds a proposal that a later round can repeat.
	proposeTimeout = 10 * time.Second
	// stableAtOnce is how many stable studies go into one entry of the log.
	stableAtOnce = 256
	// sealTimeout bounds the time in which a seal makes no progress. sealAgeMax is when the leader ends
	// the encode of a live node; four packs of 1 GiB take a day at the lowest limit of a site.
	sealTimeout, sealAgeMax = 30 * time.Minute, 48 * time.Hour
	// sealTriesMax bounds the attempts at one pack, each without the version or the node that failed the
	// one before.
	sealTriesMax = 4
	// sealRetryMin and sealRetryMax are the shortest and the longest pause before a study that could not be
	// sealed is tried again.
	sealRetryMin = 2 * time.Second
	sealRetryMax = 5 * time.Minute
	// resealTick is how often there may be something to seal anew, resealScan how many packs are looked at then.
	resealTick = 2 * time.Second
	resealScan = 512
	// searchRest is how many times its own duration a fruitless step of the search is followed by a
	// pause, up to searchRestMax.
	searchRest    = 100
	searchRestMax = 30 * time.Second
	// searchTinyEvery is how often the search reads the packs with the geometry of tiny ones.
	searchTinyEvery = 7 * 24 * time.Hour
	// resealSoon is how long the nodes must have been as they are before packs are sealed anew for a commitment that waits: a node that
	// starts again is back sooner.
	resealSoon = 15 * time.Second
	// resealRound is how long the reseals for a drain follow each other without a tick.
	resealRound = 10 * time.Second
	// unreadMax bounds the packs that are remembered because a reseal could not read them.
	unreadMax = 1 << 14
	// unreadKept is how long such a pack is remembered, because its failure may have passed.
	unreadKept = time.Hour
	// resealDeadShare: a pack is sealed anew when one part in that many was deleted. resealManyMin is how many small packs are joined.
	resealDeadShare = catalog.UntidyShare
	resealManyMin   = catalog.UntidyPacks
	// weakRuledMax bounds the packs of one survey whose study's instances are looked through for the rules on what it shall survive.
	weakRuledMax = 10_000
	// layoutsMax bounds the layouts of packs that one survey remembers, of some 200 bytes each.
	layoutsMax = 1 << 14
	// resealRest is how many times as long as it took to seal anew what only saves space nothing more of that kind is done.
	resealRest = 4
	// weakPacksAtOnce bounds the weak packs that are looked at again at once.
	weakPacksAtOnce = 256
	// releasePacksMax bounds the packs whose versions are held in memory to be released at once.
	releasePacksMax = 4
	// sealRaceWait is how long a sealer on demand waits for the catalog to tell that another one was first; it looks every sealRaceLook.
	sealRaceWait = 2 * time.Second
	sealRaceLook = 50 * time.Millisecond
	// sealBusyBytes is what must reach the ring in a second for a node without senders to yield as well: its shards go to those
	// that have them.
	sealBusyBytes = 16 << 20
	// sealBehindMax is the backlog of due studies at which sealing no longer yields: what is sealed in some 20 s.
	sealBehindMax = 5 << 30
	// sealBehindVersions does the same for tiny objects, which take memory while they wait, and rows that every catalog writes to its files only to delete them.
	sealBehindVersions = 20_000
	// sealAtOnceMax is how many studies are sealed at once when more than sealAloneMax waits.
	sealAtOnceMax = 4
	sealAloneMax  = 32 << 20
	// sealSeats is how many are if none has more than sealSmallBytes: these mostly wait for syncs and for the ring, which serve many at once.
	sealSeats      = 12
	sealSmallBytes = 1 << 20
	// sealPackCost and sealVersionCost are what a pack and a version in it take besides their bytes, as the bytes that take as long. All paces, rates and backlogs
	// of sealing count them.
	sealPackCost    = 1 << 20
	sealVersionCost = 32 << 10
	// staleEncode is when another node may abort an encode whose sealer is gone.
	staleEncode = 2 * time.Minute
	// evictEvery is how often hot copies are looked through although nothing was applied: they grow old, and the disk fills otherwise too.
	evictEvery = time.Minute
	// warmRest is how long nobody must have read of a study before the rest of it is brought here, and warmPart the part of the hot copies that such a
	// study may take. warmStudiesMax bounds the studies that wait for it.
	warmRest       = 30 * time.Second
	warmPart       = 20
	warmStudiesMax = 10000
	// warmWarnEvery spaces the warnings about studies that did not arrive. A site that is cut off can
	// fail to fetch thousands.
	warmWarnEvery = time.Minute
	// siftEvery is the least time between two comparisons of the read cache with the catalog, and
	// siftRest how many times as long they are apart while nothing is deleted.
	siftEvery, siftRest = 5 * time.Second, 12
	// warmRate is how many bytes a second are brought here at most.
	warmRate = 64 << 20
	// releaseTick is how often journal records are compared with the applied catalog.
	releaseTick = 2 * time.Second
	// commitmentRest is how long a study that a request waits for must have got nothing new before it is sealed, and
	// commitmentRestMax how long that may hold the request up: some modalities ask for each image by itself.
	commitmentRest    = 2 * time.Second
	commitmentRestMax = 30 * time.Second
)
