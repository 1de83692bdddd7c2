package node

import (
	"context"
	"net/http"
	"strings"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A dry run has a route of its own and is never a parameter of the real route. An older node would
// ignore the parameter and make the change; it answers an unknown route with an error.

// countTimeout bounds the count that follows a real change, which reads every study. The count of a
// dry run has no bound: the admin asked for it.
const countTimeout = 10 * time.Second

// CorrectionPreview is the result of a dry run of a correction.
type CorrectionPreview struct {
	CorrectionRequest
	Touched dicomsvc.CorrectionEffect `json:"touched"`
}

// RetentionChange is a retention rule for a dry run.
type RetentionChange struct {
	Rule dicomsvc.RetentionRule `json:"rule"`
	// Ask checks the rule as a request to the approvers, with the reason Why.
	Ask bool   `json:"ask,omitempty"`
	Why string `json:"why,omitempty"`
}

// RetentionEffect counts the studies of a retention rule as of today.
type RetentionEffect struct {
	dicomsvc.RetentionCount
	// Partial is set when the count ran out of time: the numbers are lower bounds.
	Partial bool `json:"partial,omitempty"`
}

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

func dryRunRoutes(mux *http.ServeMux, n *Node) {
	mux.HandleFunc("POST /v1/dry-run/corrections", answerTo(correctionBytesMax, func(r *http.Request, req CorrectionRequest) (any, error) {
		return previewCorrection(r.Context(), n, req)
	}))
	mux.HandleFunc("POST /v1/dry-run/retention", answerTo(1<<16, func(r *http.Request, c RetentionChange) (any, error) {
		if err := rehearseRetention(r.Context(), n, c); err != nil {
			return nil, err
		}
		return countRetention(r.Context(), n, c.Rule)
	}))
	mux.HandleFunc("POST /v1/dry-run/survive", answerTo(1<<16, func(r *http.Request, rule dicomsvc.SurviveRule) (any, error) {
		if _, err := surviveSettings(r.Context(), n, rule); err != nil {
			return nil, err
		}
		return countSurvive(r.Context(), n, rule)
	}))
	mux.HandleFunc("POST /v1/count/retention", answerTo(1<<16, func(r *http.Request, rule dicomsvc.RetentionRule) (any, error) {
		ctx, cancel := context.WithTimeout(r.Context(), countTimeout)
		defer cancel()
		e, err := countRetention(ctx, n, rule)
		if e.Partial = err != nil && ctx.Err() != nil; e.Partial {
			return e, nil
		}
		return e, err
	}))
	mux.HandleFunc("POST /v1/count/survive", answerTo(1<<16, func(r *http.Request, rule dicomsvc.SurviveRule) (any, error) {
		ctx, cancel := context.WithTimeout(r.Context(), countTimeout)
		defer cancel()
		e, err := countSurvive(ctx, n, rule)
		if e.Partial = err != nil && ctx.Err() != nil; e.Partial {
			return e, nil
		}
		return e, err
	}))
}

func previewCorrection(ctx context.Context, n *Node, req CorrectionRequest) (CorrectionPreview, error) {
	d, err := req.decision()
	if err != nil {
		return CorrectionPreview{}, err
	}
	if err := n.awaitQuorum(ctx); err != nil {
		return CorrectionPreview{}, err
	}
	effect, err := dicomsvc.PreviewCorrection(ctx, n.archive, n.admin(), d)
	return CorrectionPreview{CorrectionRequest: req, Touched: effect}, err
}

// rehearseRetention returns the error that setting the rule, or asking for it, would return.
func rehearseRetention(ctx context.Context, n *Node, c RetentionChange) error {
	switch {
	case c.Ask && strings.TrimSpace(c.Why) == "":
		return errNoReason
	case !c.Ask && c.Rule.Years == 0:
		return errRetentionRange
	}
	if err := n.fresh(ctx); err != nil {
		return err
	}
	if c.Ask {
		rules, err := planRequest(ctx, n, []dicomsvc.RetentionRule{c.Rule})
		if err != nil {
			return err
		}
		return rehearseAll(n, catalog.PutRequest{Request: catalog.Request{ID: [16]byte{1}, Kind: catalog.SetRetention, Rules: rules, Why: c.Why}})
	}
	plan, err := planRetention(ctx, n, c.Rule)
	if err != nil {
		return err
	}
	_, risky, err := plan.commands()
	if err != nil {
		return err
	}
	return rehearseAll(n, risky...)
}

// countRetention counts as if rule had replaced the ring's rule of the same name.
func countRetention(ctx context.Context, n *Node, rule dicomsvc.RetentionRule) (e RetentionEffect, err error) {
	plan, err := planRetention(ctx, n, rule)
	if err != nil {
		return e, err
	}
	rule.Modality = cleanModalities(rule.Modality)
	e.RetentionCount, err = dicomsvc.CountRetention(ctx, n.archive, n.admin(), rule, plan.after, n.env.Now())
	return e, err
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

// PreviewCorrection checks a correction as Correct does, and changes nothing. Errors: those of
// Correct, and ErrOlderNode.
func (a *Admin) PreviewCorrection(ctx context.Context, req CorrectionRequest) (p CorrectionPreview, err error) {
	return p, a.call(ctx, "POST", "/v1/dry-run/corrections", req, &p)
}

// PreviewRetention checks a rule as SetRetention or Request does, counts its studies and changes
// nothing. Errors: those of SetRetention, and ErrOlderNode.
func (a *Admin) PreviewRetention(ctx context.Context, c RetentionChange) (e RetentionEffect, err error) {
	return e, a.call(ctx, "POST", "/v1/dry-run/retention", c, &e)
}

// PreviewSurvive checks a rule as SetSurvive does, counts its studies and changes nothing. Errors:
// those of SetSurvive, and ErrOlderNode.
func (a *Admin) PreviewSurvive(ctx context.Context, rule dicomsvc.SurviveRule) (e SurviveEffect, err error) {
	return e, a.call(ctx, "POST", "/v1/dry-run/survive", rule, &e)
}

// CountRetention counts the studies of a rule for up to ten seconds. Errors: ErrOlderNode.
func (a *Admin) CountRetention(ctx context.Context, rule dicomsvc.RetentionRule) (e RetentionEffect, err error) {
	return e, a.call(ctx, "POST", "/v1/count/retention", rule, &e)
}

// CountSurvive counts the studies of a rule for up to ten seconds. Errors: ErrOlderNode.
func (a *Admin) CountSurvive(ctx context.Context, rule dicomsvc.SurviveRule) (e SurviveEffect, err error) {
	return e, a.call(ctx, "POST", "/v1/count/survive", rule, &e)
}
