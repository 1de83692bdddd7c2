package catalog

import "time"

const (
	// MaxBatchItems bounds the instances that Do puts into one log entry: a batch applies in a few
	// milliseconds, so that no other entry waits long behind it.
	MaxBatchItems = 256
	// MaxBatchBytes is the size, before compression, at which Do starts another log entry; one
	// command that is larger travels alone.
	MaxBatchBytes = 256 << 10
	// MaxPackVersions bounds the versions that one encode seals, so that SealBegin and Seal stay
	// below the megabyte that the ring takes; a larger study is sealed into several packs.
	MaxPackVersions = 16384
	// MaxReplaced bounds the packs that one Reseal replaces: a study that grew for days has some dozens.
	MaxReplaced = 64

	// MaxRemovalUIDs bounds the instances that one Reject, Restore or Delete names; a whole study needs no names.
	MaxRemovalUIDs = 4096
	// MaxErasedStudies bounds the studies that one request names: more than any patient has, and 250 KiB.
	MaxErasedStudies = 4096
	// MaxRewrapped bounds the packs whose keys one command replaces: 128 KiB.
	MaxRewrapped = 1024
	// maxOpenRequests bounds the requests that wait: each report of a clock reads them all.
	maxOpenRequests = 256
	// erasedAtOnce is how many studies one report of a clock erases: no other entry waits long behind it.
	erasedAtOnce = 8
	// maxMarks bounds the nodes whose clocks a stopwatch has seen.
	maxMarks = 4096
	// dayLength is the time in which Limits.PerDay may be deleted. maxDelay and maxPerDay bound what Limits can be.
	dayLength = 24 * time.Hour
	maxDelay  = 366 * dayLength
	maxPerDay = 1_000_000
	// MaxRules is how many retention rules one request sets, more than any preset has, and maxYears how long one keeps anything.
	MaxRules = 64
	maxYears = 200
	// MaxForgottenShards is how many shards one ForgetShards names: 20 KiB.
	MaxForgottenShards = 1024
	// maxCauses bounds the notes that reject one instance. Later ones change nothing.
	maxCauses = 16

	// maxEntryBytes and maxBodyBytes bound a log entry before and after decompression. The ring takes
	// a megabyte; the largest command, a Seal of MaxPackVersions, needs about 750 KiB.
	maxEntryBytes = 1 << 20
	maxBodyBytes  = 16 << 20
	// maxCommands bounds the commands of one batch.
	maxCommands = 4096
	// maxItems bounds the items of one Add in a decoded batch; Do never exceeds MaxBatchItems.
	maxItems = 4096
	// maxBlobs bounds the distinct strings and attribute sets that the items of a batch share.
	maxBlobs = 1 << 16
	// maxHolders bounds the nodes named as holders of one version: two is the rule, more follow
	// when a holder was lost.
	maxHolders = 64
	// maxShards bounds the shards of a placement; geometries stop at 10+10.
	maxShards = 64

	// MaxTitleBytes is the length of an AE title (PS3.5 §6.2).
	MaxTitleBytes = 16
	// MaxAEList bounds the aliases, the addresses and the networks of an AE: a modality has one or two of each.
	MaxAEList = 64

	// MaxCertificateBytes bounds the certificate of a CA; those of hospitals have 1 to 2 KiB.
	MaxCertificateBytes = 16 << 10

	// standardUIDBytes is the length of a UID (PS3.5 §9.1). Some equipment writes longer ones, which
	// may have maxUIDBytes from EditionLongUIDs on.
	standardUIDBytes = 64
	maxUIDBytes      = 128
	// maxApproverBytes bounds the name of an approver.
	maxApproverBytes = 64
	// maxStringBytes bounds names, addresses, titles and reasons.
	maxStringBytes = 1024
	// maxAttributesBytes bounds the attributes of one level of one instance; larger sets lose their
	// largest elements, see trimAttributes.
	maxAttributesBytes = 32 << 10
	// maxSettingBytes bounds the value of a setting: certificates and wrapped keys are far smaller.
	maxSettingBytes = 256 << 10
	// maxBodyFieldBytes bounds the opaque body of an overlay, a hold or a commitment request.
	maxBodyFieldBytes = 256 << 10
	// maxCorrectionBytes bounds the attributes that one correction sets at one level: all of a patient, when a study goes to him.
	maxCorrectionBytes = maxAttributesBytes
	// maxCorrections bounds the corrections in force of one patient, study or series: each is read whenever an instance of it leaves.
	maxCorrections = 64
	// maxCorrectedStudies bounds the studies of a patient that is merged or corrected: all are written anew in one entry.
	maxCorrectedStudies = 10000
	// maxWrappedKeyBytes bounds a wrapped pack key; vault makes them shorter than 128 bytes.
	maxWrappedKeyBytes = 1024
	// maxIndexBytes bounds one string within an index key. Longer values share a prefix there and
	// are told apart by the row.
	maxIndexBytes = 128
	// maxNames bounds the folded component groups of a patient's name (PS3.5 §6.2: three).
	maxNames = 3

	// tableEntries bounds the sealed instances in one table row: small enough that a single lookup
	// decompresses little, large enough to compress well.
	tableEntries = 512
	// tablesKept is the number of decoded instance tables that one read or one Apply keeps.
	tablesKept = 16
	// tablesShared and tableVersionsKept bound the decoded tables that all reads share: some 4 MiB of usual images.
	tablesShared      = 64
	tableVersionsKept = 8192
	// studiesJudged is the number of studies whose rejections one read keeps.
	studiesJudged = 64
	// maxTableBytes bounds a decompressed table row.
	maxTableBytes = 16 << 20

	// changesKept is how many numbers back the change feed goes: some days of a large group, whose entries take about 100
	// bytes each. Whoever was away for longer reads the studies anew.
	changesKept = 1 << 22
	// answeredKept is how many answered commitment requests are remembered: months of a large hospital.
	answeredKept = 1 << 17

	// maxDepth bounds nested sequences in attributes and in query keys, as in the data sets
	// themselves.
	maxDepth = 64
	// maxQueryValues bounds all values of a query together; a list of UIDs is the long case.
	maxQueryValues = 100_000
	// maxPatternBytes bounds one value of a query key.
	maxPatternBytes = 16 << 10
	// maxDetailBytes bounds the sentence in a result.
	maxDetailBytes = 256

	// blockBytes is what Pebble reads, decrypts and decompresses for one key: every store asks for hashes that lie anywhere in the catalog.
	blockBytes = 4 << 10
	// baseLevelBytes is the size of the level that write buffers are merged into. They have hashes from all over, so each time all of it is written.
	baseLevelBytes = 16 << 20
	// memTableBytes is the size of Pebble's write buffer, of which up to memTables wait to be flushed;
	// Pebble takes them out of the block cache, so the cache has to be larger than all of them.
	memTableBytes     = 4 << 20
	memTables         = 4
	defaultCacheBytes = 48 << 20
	// CacheBytesMin is the least Config.CacheBytes that leaves a cache worth the name.
	CacheBytesMin = 2 * memTables * memTableBytes
	// checkEvery is the number of rows between looks at the context.
	checkEvery = 64
)

// damagePause slows a compaction that comes upon damage: Pebble tries it again at once, until the database is closed.
const damagePause = 100 * time.Millisecond
