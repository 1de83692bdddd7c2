package admin

import (
	"context"
	"fmt"
	"strings"

	"osteon/dicomsvc/parse"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/setting"
)

// safetyAPI reports which failures the ring survives, proves it by drills and sets the rules.
type safetyAPI struct {
	member   *member.Member
	assessor *safety.Assessor
	policy   *safety.Policy
	driller  *safety.Driller
	duties   *safety.Duties
}

func (h *safetyAPI) survive(c call) (safety.SurviveReport, error) {
	weakest, err := parse.Number(c.query.Get("weakest"))
	if err != nil || weakest < 0 || weakest > weakestMax {
		return safety.SurviveReport{}, fmt.Errorf("%w: the number of studies to list must be from 0 to %d", config.ErrUsage, weakestMax)
	}
	r, err := h.assessor.Survive(c.ctx, int(weakest))
	for i := range r.Weakest {
		r.Weakest[i].Study = c.shown(r.Weakest[i].Study)
	}
	return r, err
}

func (h *safetyAPI) whatIf(c call) (safety.WhatIfReport, error) {
	sites, err := typedSites(h.member.Topology().Placed(), c.query["site"])
	if err != nil {
		return safety.WhatIfReport{}, err
	}
	r, err := h.assessor.WhatIf(c.ctx, sites, c.query["node"], c.query["disk"])
	for i, uid := range r.UnreadableStudies {
		r.UnreadableStudies[i] = c.shown(uid)
	}
	return r, err
}

func (h *safetyAPI) drills(c call) ([]safety.DrillReport, error) {
	list, err := h.driller.Drills(c.ctx)
	for _, r := range list {
		showFailures(c, r.Failures)
	}
	return list, err
}

// showFailures rewrites the failures of a drill as the caller may see them.
func showFailures(c call, failures []safety.DrillFailure) {
	for i, f := range failures {
		failures[i].Study = c.shown(f.Study)
		failures[i].Why = strings.ReplaceAll(f.Why, f.Study, c.shown(f.Study))
	}
}

func (h *safetyAPI) drill(c call, req safety.DrillRequest) (r safety.DrillReport, err error) {
	if err := h.member.CheckQuorum(c.ctx); err != nil {
		return r, err
	}
	if req.Sites, err = typedSites(h.member.Topology().Placed(), req.Sites); err != nil {
		return r, err
	}
	r, err = h.driller.Drill(c.ctx, c.by, req)
	showFailures(c, r.Failures)
	return r, err
}

func (h *safetyAPI) rules(c call) (safety.SurvivePolicy, error) { return h.policy.Show(c.ctx) }

func (h *safetyAPI) setRule(c call, rule setting.SurviveRule) (safety.SurvivePolicy, error) {
	if err := h.policy.Set(c.ctx, c.by, rule); err != nil {
		return safety.SurvivePolicy{}, err
	}
	return h.rules(c)
}

func (h *safetyAPI) previewRule(c call, rule setting.SurviveRule) (safety.SurviveEffect, error) {
	if err := h.policy.Check(c.ctx, c.by, rule); err != nil {
		return safety.SurviveEffect{}, err
	}
	return h.policy.Count(c.ctx, c.by, rule)
}

func (h *safetyAPI) countRule(c call, rule setting.SurviveRule) (safety.SurviveEffect, error) {
	ctx, cancel := context.WithTimeout(c.ctx, countTimeout)
	defer cancel()
	e, err := h.policy.Count(ctx, c.by, rule)
	if e.Partial = err != nil && ctx.Err() != nil; e.Partial {
		return e, nil
	}
	return e, err
}

func (h *safetyAPI) durability(c call) (safety.DurabilityReport, error) {
	var a safety.Assumed
	for name, into := range map[string]*float64{"node-loss": &a.NodeLoss, "site-loss": &a.SiteLoss} {
		if text := c.query.Get(name); text != "" {
			v, err := parse.Decimal(text)
			if err != nil {
				return safety.DurabilityReport{}, fmt.Errorf("%w: %s %.20q: want a probability such as 0.04", config.ErrUsage, name, text)
			}
			*into = v
		}
	}
	for name, into := range map[string]*config.Duration{"node-repair": &a.NodeRepair, "site-rebuild": &a.SiteRebuild} {
		if text := c.query.Get(name); text != "" {
			if err := into.UnmarshalText([]byte(text)); err != nil {
				return safety.DurabilityReport{}, fmt.Errorf("%w: %s: %w", config.ErrUsage, name, err)
			}
		}
	}
	return h.assessor.Durability(c.ctx, a)
}
