package setting

import (
	"strings"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// SurviveRule says what a class of studies shall survive. An empty field fits everything.
type SurviveRule struct {
	Modality string        `json:"modality,omitempty"`
	AE       string        `json:"ae,omitempty"`   // that sent it
	Site     place.SiteID  `json:"site,omitempty"` // that received it
	Survive  place.Survive `json:"survive"`
}

// Fits reports whether the rule applies to instances of an origin that were received at site.
func (r *SurviveRule) Fits(o catalog.Origin, site place.SiteID) bool {
	return (r.Modality == "" || strings.EqualFold(r.Modality, o.Modality)) && (r.AE == "" || r.AE == o.CallingAE) && (r.Site == "" || r.Site == site)
}
