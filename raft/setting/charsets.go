package setting

import "time"

// FormerCharsets holds the character sets of the AEs that were removed, by title, the oldest first.
// Their objects still need them.
var FormerCharsets = Family[[]FormerCharset]{"ae/charsets/", record[[]FormerCharset]()}

// A FormerCharset applies to the objects that arrived before Until.
type FormerCharset struct {
	Charset string    `json:"charset"`
	Until   time.Time `json:"until"`
}

// ListedCharsets holds the character sets that the nodes' configuration files last gave to their AEs, by
// title. A file can lose an AE without the ring's knowledge.
var ListedCharsets = Family[string]{"ae/listed-charset/", verbatim[string]()}
