package setting

import "osteon/raft/catalog"

// IdentityRuleVersion is raised when the rule has become stricter. Each ring then checks its studies again.
const IdentityRuleVersion = 2

// IdentityRuleEdition is the edition from which every node has that rule. The check waits for it.
const IdentityRuleEdition = 8

// These settings need catalog.EditionVerdicts.
var (
	// Placeholders holds the names and birth dates that the hospital gives to unidentified patients.
	Placeholders = Key[catalog.Placeholders]{catalog.SettingPlaceholders, record[catalog.Placeholders]()}
	// IdentityRule is the version of the rule for which the ring has begun to check all studies. It is
	// negative in a ring that was made from the backup of an earlier rule. That ring checks them as they arrive.
	IdentityRule = Key[int]{"identity/rule", record[int]()}
)

// CameLater has a keyed hash for each two patients of different issuers under one ID. It says which
// of them a device without an issuer gets under another ID.
var CameLater = Family[bool]{"identity/later/", flag}
