package setting

// EditionLines is the edition that the settings in this file need.
const EditionLines = 7

var (
	// SiteLimits holds the budget for the background traffic of a site, by its name.
	SiteLimits = Family[SiteLimit]{"site/limit/", record[SiteLimit]()}
	// BulkAEs and BulkTokens mark the callers that give way to all others, by AE title and by name.
	BulkAEs    = Family[bool]{"bulk/ae/", flag}
	BulkTokens = Family[bool]{"bulk/token/", flag}
)

// A SiteLimit holds each direction of a site's background traffic to a rate.
type SiteLimit struct {
	Version int `json:"version"`
	// Rate is in bytes a second.
	Rate int64 `json:"rate"`
	// Hours is when the limit holds, such as "07:00-19:00", in the site's time zone. Empty is always.
	Hours string `json:"hours,omitempty"`
}
