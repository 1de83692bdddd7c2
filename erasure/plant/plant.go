// Package plant has the bugs that tests must catch. A harness is worth what it finds: each Bug is a mistake that
// somebody could make in the place that asks for it, and `make planted` shows for each that a test goes red.
//
// Without the build tag planted, Is is constantly false and the compiler drops what it guards: no binary that anybody
// runs contains a bug or a way to switch one on. With the tag, the linker sets which one is there:
//
//	go test -tags planted -ldflags '-X osteon/erasure/plant.bug=nonce-reused' ./erasure/journal
//
// The table that says which test catches which bug is cmd/planted.
package plant

// Bug names one planted bug.
type Bug string

// The bugs, from the bottom of the store path upwards.
const (
	// CompressedBeforeFinalize: a node writes containers while older releases may be in the ring.
	CompressedBeforeFinalize Bug = "compressed-before-finalize"
	// RoundTripSkipped: a compressed chunk is stored without being decoded and compared first.
	RoundTripSkipped Bug = "round-trip-skipped"
	// ContainerNotPadded: a container may have the length of its data set, and then passes for it.
	ContainerNotPadded Bug = "container-not-padded"
	// ChunkSumSkipped: the stored bytes of a container's records are not checked.
	ChunkSumSkipped Bug = "chunk-sum-skipped"
	// DecodedSumSkipped: the decoded bytes of a chunk are not checked.
	DecodedSumSkipped Bug = "decoded-sum-skipped"
	// TrailerNotCompared: the SHA-256 in a container's trailer is not compared with the catalog's.
	TrailerNotCompared Bug = "trailer-not-compared"
	// ResumeNotCompared: a read continues in a second copy although its beginning differs from what was sent.
	ResumeNotCompared Bug = "resume-not-compared"
	// RequiredHashSkipped: a container is read without a SHA-256 although a setting or a drill asks for it.
	RequiredHashSkipped Bug = "required-hash-skipped"
	// AckBeforeFsync: the journal confirms a commit without having synced its segment.
	AckBeforeFsync Bug = "ack-before-fsync"
	// FsyncErrorIgnored: after a failed sync the journal goes on as if it had succeeded.
	FsyncErrorIgnored Bug = "fsync-error-ignored"
	// SegmentNameNotSynced: a new segment's directory entry is not made durable.
	SegmentNameNotSynced Bug = "segment-name-not-synced"
	// NonceReused: every frame of a segment is encrypted under the same nonce.
	NonceReused Bug = "nonce-reused"
	// DamageTakenForTear: a bad record before a good one passes for what a crash leaves.
	DamageTakenForTear Bug = "damage-taken-for-tear"
	// PartnerNotAwaited: a store is acknowledged although the partner has not answered.
	PartnerNotAwaited Bug = "partner-not-awaited"
	// SpoolNotMarked: an instance on one site only is not marked as spooled.
	SpoolNotMarked Bug = "spool-not-marked"
	// FullDiskIgnored: stores are taken below the reserve of free space.
	FullDiskIgnored Bug = "full-disk-ignored"
	// RepairTakesReserve: repair takes the room that is kept for new packs.
	RepairTakesReserve Bug = "repair-takes-reserve"
	// ShardNotSynced: a shard's holder confirms it without an fsync of the file.
	ShardNotSynced Bug = "shard-not-synced"
	// ShardNameNotSynced: a new shard's directory entries are not made durable.
	ShardNameNotSynced Bug = "shard-name-not-synced"
	// BlockSumSkipped: blocks of a shard are not held against their checksums.
	BlockSumSkipped Bug = "block-sum-skipped"
	// PatrolStopsShort: the patrol leaves out the last shard of each pack.
	PatrolStopsShort Bug = "patrol-stops-short"
	// MendNotVerified: a rebuilt shard takes the place of the old one without its root being compared.
	MendNotVerified Bug = "mend-not-verified"
	// QuarantineOverwrites: a shard put into quarantine takes the place of one that is there.
	QuarantineOverwrites Bug = "quarantine-overwrites"
	// GenerationIgnored: a holder serves a shard for an older placement generation.
	GenerationIgnored Bug = "generation-ignored"
	// ProofSkipped: stripes are not decoded from other cells before they are let go.
	ProofSkipped Bug = "proof-skipped"
	// ProofOfDataOnly: that proof never uses parity.
	ProofOfDataOnly Bug = "proof-of-data-only"
	// RootNotCompared: the sealer does not compare the root that a holder read back.
	RootNotCompared Bug = "root-not-compared"
	// MovedShardRemovedEarly: a shard that moved is removed before all live nodes have applied the move.
	MovedShardRemovedEarly Bug = "moved-shard-removed-early"
	// HolderNotAwaited: a shard that moved is removed although the node that has it now is away.
	HolderNotAwaited Bug = "holder-not-awaited"
	// QuarantinedWhileBehind: shards go into quarantine that a catalog does not know which is behind.
	QuarantinedWhileBehind Bug = "quarantined-while-behind"
	// MoveOfOldPlacement: a move that was planned for an older placement is applied.
	MoveOfOldPlacement Bug = "move-of-old-placement"
	// DigestNotCompared: a whole object leaves without its SHA-256 being compared.
	DigestNotCompared Bug = "digest-not-compared"
	// SealDigestNotCompared: an object is sealed without its SHA-256 being compared.
	SealDigestNotCompared Bug = "seal-digest-not-compared"
	// RescuedDigestNotCompared: a rescue writes an object without its SHA-256 being compared.
	RescuedDigestNotCompared Bug = "rescued-digest-not-compared"
	// JournalFreedEarly: journal records go before the Seal is applied.
	JournalFreedEarly Bug = "journal-freed-early"
	// EncodeCollectedEarly: shards of an encode go before the catalog calls it aborted.
	EncodeCollectedEarly Bug = "encode-collected-early"
	// ReplayForgotten: what the journal holds unapplied is not offered again after a restart.
	ReplayForgotten Bug = "replay-forgotten"
	// AddedTwice: a version that is known is added again.
	AddedTwice Bug = "added-twice"
	// LaterVersionServed: a further version takes the place of the one that is served.
	LaterVersionServed Bug = "later-version-served"
	// DeletedCopyAdded: a copy from before the deletion of its version is added again.
	DeletedCopyAdded Bug = "deleted-copy-added"
	// CommittedBelowFloor: an instance is committed whatever its pack survives now.
	CommittedBelowFloor Bug = "committed-below-floor"
	// IslandOfferedEarly: the ring hears of what an island took before another site has it.
	IslandOfferedEarly Bug = "island-offered-early"
	// TableMergesStrangers: an ID table takes placeholders for IDs, and its people are not compared.
	TableMergesStrangers Bug = "table-merges-strangers"
	// ApprovedByOne: what two approvers must want happens when one does.
	ApprovedByOne Bug = "approved-by-one"
	// ContradictionIgnored: a study that contradicts its patient raises no question, and is renamed.
	ContradictionIgnored Bug = "contradiction-ignored"
	// LinkFollowsStudy: a link stays open when its study goes to another patient.
	LinkFollowsStudy Bug = "link-follows-study"
	// ErasureNotBound: an erasure destroys a study that has since gone to another patient.
	ErasureNotBound Bug = "erasure-not-bound"
	// HoldOverruled: studies are deleted although they are held.
	HoldOverruled Bug = "hold-overruled"
	// OldKeysKept: KEKs stay that were to be destroyed.
	OldKeysKept Bug = "old-keys-kept"
	// SealedUnderOldKey: a pack is sealed under a KEK that nodes may have destroyed.
	SealedUnderOldKey Bug = "sealed-under-old-key"
	// ErasedStaysInCopy: the off-ring copy keeps what was erased.
	ErasedStaysInCopy Bug = "erased-stays-in-copy"
	// FailedCopyDone: a shard that could not be copied out of the ring counts as copied.
	FailedCopyDone Bug = "failed-copy-done"
	// AbortedSealAccepted: a Seal of an aborted encode is accepted.
	AbortedSealAccepted Bug = "aborted-seal-accepted"
	// ResealNotCompared: a pack takes the place of others although something was deleted from them since it was begun.
	ResealNotCompared Bug = "reseal-not-compared"
	// DenseNotCompared: a dense pack replaces the old one although no image was read back from it.
	DenseNotCompared Bug = "dense-not-compared"
	// ResealWeaker: packs are sealed anew although the new one survives less.
	ResealWeaker Bug = "reseal-weaker"
	// ReadNotFollowed: a read ends when the pack that it reads is replaced.
	ReadNotFollowed Bug = "read-not-followed"
	// DutyNotCompared: a node is taken out although another was meanwhile that the decision counted on.
	DutyNotCompared Bug = "duty-not-compared"
	// DrainedEarly: a node calls itself drained while its journal has what no pack has.
	DrainedEarly Bug = "drained-early"
	// RevocationIgnored: a node whose certificate was revoked is let in all the same.
	RevocationIgnored Bug = "revocation-ignored"
	// TokenReused: a join token is good for a second node.
	TokenReused Bug = "token-reused"
	// StaleMark: the Raft log acknowledges entries without moving its mark.
	StaleMark Bug = "stale-mark"
	// MarkNotLowered: a suffix of the Raft log goes before the mark is lowered.
	MarkNotLowered Bug = "mark-not-lowered"
	// RecordHashSkipped: records of the Raft log are not held against their keyed hash.
	RecordHashSkipped Bug = "record-hash-skipped"
	// SnapshotNotVerified: a snapshot is restored unread.
	SnapshotNotVerified Bug = "snapshot-not-verified"
	// PeerNotChecked: whoever has a certificate of the ring passes for any node.
	PeerNotChecked Bug = "peer-not-checked"
)
