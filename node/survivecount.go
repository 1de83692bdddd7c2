package node

import (
	"context"

	"osteon/dicomsvc"
	"osteon/erasure/place"
)

// SurviveEffect counts the studies of a survive rule.
type SurviveEffect struct {
	dicomsvc.SurviveCount
	// Survive is the rule's level, with "auto" resolved.
	Survive place.Survive `json:"survive"`
	// Uncommitted is set when Storage Commitment cannot succeed at that level.
	Uncommitted []string `json:"uncommitted,omitempty"`
	// Partial is set when the count ran out of time: the numbers are lower bounds.
	Partial bool `json:"partial,omitempty"`
}

func countSurvive(ctx context.Context, n *Node, rule dicomsvc.SurviveRule) (e SurviveEffect, err error) {
	others, err := n.readSurviveRules(ctx)
	if err != nil {
		return e, err
	}
	nodes := n.topo.placed()
	if rule, err = cleanSurviveRule(nodes, rule); err != nil {
		return e, err
	}
	e.Uncommitted = uncommitted(nodes, n.floor(nodes), []dicomsvc.SurviveRule{rule})
	switch {
	case rule == dicomsvc.SurviveRule{Survive: place.SurviveAuto}:
		rule.Survive = place.Best(nodes)
	case rule.Survive == place.SurviveAuto:
		rule.Survive = n.wanted(nodes)
	}
	e.Survive = rule.Survive
	e.SurviveCount, err = dicomsvc.CountSurvive(ctx, n.archive, n.admin(), rule, others)
	return e, err
}
