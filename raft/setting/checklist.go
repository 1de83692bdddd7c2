package setting

import "osteon/raft/catalog"

// EditionChecklist is the edition that the settings in this file need.
const EditionChecklist = 7

var (
	// PutAside marks the optional steps of the console's checklist that an admin skips, by name.
	PutAside = Family[bool]{"console/aside/", flag}
	// PlainKeyAccepted marks the nodes whose unlocked root.key an admin has accepted in release 1.0.0, by node ID.
	PlainKeyAccepted = Family[bool]{"ring/plain-key/", flag}
	// LinkAddress is the address with which new links begin. A node's share.url overrides it.
	LinkAddress = Key[string]{"share/url", verbatim[string]()}
	// CopyLocation is where the off-ring copy goes. A node's copy.to overrides it. A new ring that is
	// created from a backup does not take it over.
	CopyLocation = Key[Location]{catalog.SettingOfCopy + "location", record[Location]()}
)

// A Location is a directory, or an S3 bucket with its credentials. To, Endpoint, Region and Lock
// mean the same as in the section copy of the configuration.
type Location struct {
	To        string `json:"to"`
	Endpoint  string `json:"endpoint,omitempty"`
	Region    string `json:"region,omitempty"`
	AccessKey string `json:"access_key,omitempty"`
	SecretKey string `json:"secret_key,omitempty"`
	Lock      bool   `json:"lock,omitempty"`
}
