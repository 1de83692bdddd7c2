package setting

import (
	"time"

	"osteon/raft/catalog"
)

// Deletions holds the deletions that wait, by Study Instance UID. What they name is hidden meanwhile.
var Deletions = Family[[]Deletion]{"deletion/", record[[]Deletion]()}

// A Deletion names a study, or one of its series, or some of its instances.
type Deletion struct {
	Version   int                   `json:"version"`
	Series    string                `json:"series,omitempty"`
	Instances []string              `json:"instances,omitempty"`
	Why       string                `json:"why,omitempty"`
	By        string                `json:"by"`
	ByKind    catalog.PrincipalKind `json:"by_kind"`
	At        time.Time             `json:"at"` // ring time
	// Newest is the latest arrival among the versions that were meant.
	Newest time.Time `json:"newest,omitzero"`
}
