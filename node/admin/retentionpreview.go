package admin

import (
	"context"
	"strings"

	"osteon/dicomsvc/curate"
	"osteon/node/typed"
	"osteon/raft/catalog"
)

// RetentionChange is a retention rule for a dry run.
type RetentionChange struct {
	Rule curate.RetentionRule `json:"rule"`
	// Ask checks the rule as a request to the approvers, with the reason Why.
	Ask bool   `json:"ask,omitempty"`
	Why string `json:"why,omitempty"`
}

// RetentionEffect counts the studies of a retention rule as of today.
type RetentionEffect struct {
	curate.RetentionCount
	// Partial is set when the count ran out of time: the numbers are lower bounds.
	Partial bool `json:"partial,omitempty"`
}

func (h *removalAPI) previewRetention(c call, change RetentionChange) (RetentionEffect, error) {
	if err := h.rehearseRetention(c, change); err != nil {
		return RetentionEffect{}, err
	}
	return h.countRetention(c, change.Rule)
}

func (h *removalAPI) countRule(c call, rule curate.RetentionRule) (RetentionEffect, error) {
	ctx, cancel := context.WithTimeout(c.ctx, countTimeout)
	defer cancel()
	c.ctx = ctx
	e, err := h.countRetention(c, rule)
	if e.Partial = err != nil && ctx.Err() != nil; e.Partial {
		return e, nil
	}
	return e, err
}

// rehearseRetention returns the error that setting the rule, or asking for it, would return.
func (h *removalAPI) rehearseRetention(c call, change RetentionChange) error {
	switch {
	case change.Ask && strings.TrimSpace(change.Why) == "":
		return errNoReason
	case !change.Ask && change.Rule.Years == 0:
		return errRetentionRange
	}
	if err := h.member.CatchUp(c.ctx); err != nil {
		return err
	}
	if change.Ask {
		rules, err := h.planRequest(c, []curate.RetentionRule{change.Rule})
		if err != nil {
			return err
		}
		return h.rehearseAll(c, catalog.PutRequest{Request: catalog.Request{ID: [16]byte{1}, Kind: catalog.SetRetention, Rules: rules, Why: change.Why}})
	}
	plan, err := h.planRetention(c, change.Rule)
	if err != nil {
		return err
	}
	_, risky, err := plan.commands()
	if err != nil {
		return err
	}
	return h.rehearseAll(c, risky...)
}

// countRetention counts as if rule had replaced the ring's rule of the same name.
func (h *removalAPI) countRetention(c call, rule curate.RetentionRule) (e RetentionEffect, err error) {
	plan, err := h.planRetention(c, rule)
	if err != nil {
		return e, err
	}
	rule.Modality = typed.Modalities(rule.Modality)
	e.RetentionCount, err = h.curate.CountRetention(c.ctx, c.by, rule, plan.after, h.now())
	return e, err
}
