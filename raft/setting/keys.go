package setting

import (
	"encoding/json"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// The ring and its sites. The catalog's state machine reads some settings itself, so the catalog
// names their prefixes.
var (
	// RingName is the name that people see.
	RingName = Key[string]{"ring/name", verbatim[string]()}
	// Edition is the edition that all nodes have reached. Missing: 1.
	Edition = Key[int]{catalog.SettingEdition, decimal}
	// Comparison is the progress of a comparison of the nodes' catalogs. Package member defines it.
	Comparison = Key[json.RawMessage]{catalog.SettingComparison, verbatim[json.RawMessage]()}
	// Replicas is the result of the last comparison of the nodes' catalogs, a member.Replicas.
	Replicas = Key[json.RawMessage]{"ring/replicas", verbatim[json.RawMessage]()}
	// Timezone holds a name such as Europe/Berlin, by site.
	Timezone = Family[string]{"site/timezone/", verbatim[string]()}
)

// Keys and their backups.
var (
	// CA is the certificate of the ring's certificate authority, in DER.
	CA = Key[[]byte]{"ring/ca", verbatim[[]byte]()}
	// CAKey is the authority's private key, encrypted by the vault.
	CAKey = Key[[]byte]{"ring/ca-key", verbatim[[]byte]()}
	// Escrow lists the recipients of the automatic key backup. Missing: there is no such backup.
	Escrow = Key[[]string]{catalog.SettingEscrow, words}
	// KeyExports lists when key tables were exported, oldest first.
	KeyExports = Key[[]time.Time]{"ring/key-exports", times}
	// Unlinked holds one time: that of the last reseal which earlier backups cannot follow.
	Unlinked = Key[[]time.Time]{"ring/resealed-unlinked", times}
)

// Durability and retention. Each rule is a setting of its own, so that admins at two nodes do not
// overwrite each other's rules.
var (
	// Survive is the loss that new packs must survive. Missing: automatic.
	Survive = Key[place.Survive]{"ring/survive", verbatim[place.Survive]()}
	// SurviveRules overrides Survive for classes of studies, by modality\AE\site.
	SurviveRules = Family[SurviveRule]{"ring/survive/", record[SurviveRule]()}
	// RepairPaused is set while an admin has paused repairs in the whole ring.
	RepairPaused = Key[bool]{"repair/paused", flag}
	// Retention holds the retention rules, by name.
	Retention = Family[catalog.RetentionRule]{catalog.SettingRetention, record[catalog.RetentionRule]()}
	// Hidden says whether a "rule" or a "person" hid an expired study, by Study Instance UID.
	// A study that has this setting and is visible was sent again.
	Hidden = Family[string]{catalog.SettingHidden, verbatim[string]()}
	// Undone notes an undo that the worklist has yet to follow, by correction ID/log index.
	Undone = Family[bool]{"correction/undone/", flag}
)

// The off-ring copy. A restored ring takes over none of these.
var (
	// CopyPlace holds the marker of each copy, by a hash of its address.
	CopyPlace = Family[string]{catalog.SettingCopy, verbatim[string]()}
	// CopyListed is set, under the ID in CopyPlace, once CopyLeft lists every pack that the copy
	// has and the ring has not.
	CopyListed = Family[bool]{catalog.SettingOfCopy + "listed/", flag}
	// CopyLeft lists the packs that the ring gave up and a copy may still have. Only the catalog
	// writes and decodes it: see catalog.LeftInCopy.
	CopyLeft = Family[[]byte]{catalog.SettingOfCopy + "left/", verbatim[[]byte]()}
)

// Work with other AEs.
var (
	// Owed queues a study for delivery, as an exchange.Delivery, by AE/change number/study UID.
	// A study that grows meanwhile has a new change number and is queued again.
	Owed = Family[json.RawMessage]{"owed/", verbatim[json.RawMessage]()}
	// Delivered records which parts of a study an AE has, by AE/study UID. Package exchange
	// defines the document.
	Delivered = Family[json.RawMessage]{"delivered/", verbatim[json.RawMessage]()}
	// Archives marks the AEs from which the ring has fetched a study, by title.
	Archives = Family[bool]{"ae/archive/", flag}
	// NeedsMPPS is set while a worklist entry stays open after its images have arrived.
	NeedsMPPS = Key[bool]{"worklist/needs-mpps", flag}
	// WorklistFrom is the interval at which another system's worklist is fetched, by AE title.
	WorklistFrom = Family[time.Duration]{"worklist/from/", duration}
)

// NewWorkDays is the age up to which a study from one of the Archives is routed. It spans a weekend.
const NewWorkDays = 3
