package admin

import (
	"slices"

	"osteon/erasure/place"
)

// A SurviveChoice is a level of protection, and its cost with every node up.
type SurviveChoice struct {
	Survive place.Survive `json:"survive"`
	// Possible is false if the ring has too few nodes or sites. The other fields are then empty.
	Possible bool `json:"possible"`
	// Overhead is the bytes on disk for each byte of compressed images.
	Overhead float64 `json:"overhead"`
	// Layout names the code, such as "3 copies" or "2+1 shards".
	Layout string `json:"layout"`
	// Commits is set if Storage Commitment can succeed at this level.
	Commits bool `json:"commits"`
}

func (h *safetyAPI) choices(call) ([]SurviveChoice, error) {
	nodes := h.member.Topology().Placed()
	return surviveChoices(nodes, h.policy.Floor(nodes)), nil
}

// surviveChoices lists the levels from the weakest to the strongest.
func surviveChoices(nodes []place.Node, floor place.Survive) (choices []SurviveChoice) {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Live, nodes[i].Paused = true, false
	}
	levels := []place.Survive{place.SurviveNode, place.SurviveSite, place.SurviveSiteNode, place.SurviveTwoSites}
	for _, level := range levels {
		choice := SurviveChoice{Survive: level}
		if plan, err := place.Choose(nodes, level, nil); err == nil && place.Check(nodes, level) == nil {
			choice.Possible, choice.Commits = true, plan.Survives.Meets(floor)
			choice.Overhead, choice.Layout = plan.Geometry.Overhead(), plan.Geometry.Phrase()
		}
		choices = append(choices, choice)
	}
	return choices
}
