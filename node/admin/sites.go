package admin

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/safety"
)

// A MajorityRequest chooses the site with most votes. An empty site clears the choice.
type MajorityRequest struct {
	Site place.SiteID `json:"site"`
}

// A FloorRequest lowers the floor of Storage Commitment for a period.
type FloorRequest struct {
	Level place.Survive   `json:"level"`
	For   config.Duration `json:"for"`
	// Reason goes into the audit log, and must name no patient.
	Reason string `json:"reason"`
}

func (h *safetyAPI) majority(c call) (safety.Majority, error) {
	h.member.TryCatchUp(c.ctx)
	return h.assessor.Majority(), nil
}

func (h *safetyAPI) chooseMajority(c call, req MajorityRequest) (safety.Majority, error) {
	if c.visit != nil {
		c.visit.addObject(fmt.Sprintf("site=%.80q", req.Site))
	}
	err := h.duties.ChooseMajority(c.ctx, c.by, req.Site)
	return h.assessor.Majority(), err
}

func (h *safetyAPI) floor(c call) (safety.FloorReport, error) {
	h.member.TryCatchUp(c.ctx)
	return h.assessor.Floor(), nil
}

func (h *safetyAPI) lowerFloor(c call, req FloorRequest) (r safety.FloorReport, err error) {
	reason, err := parseReason(url.PathEscape(req.Reason))
	if err != nil || reason == "" {
		return r, fmt.Errorf("%w: give a reason for the audit log (--reason), "+
			"of at most %d printable characters", config.ErrUsage, reasonRunesMax)
	}
	period := time.Duration(req.For)
	if c.visit != nil {
		c.visit.addObject(fmt.Sprintf("level=%.10s for=%s reason=%s", req.Level, period, reason))
	}
	err = h.policy.LowerFloor(c.ctx, c.by, req.Level, period)
	return h.assessor.Floor(), err
}

func (h *safetyAPI) resetFloor(c call) (safety.FloorReport, error) {
	err := h.policy.ResetFloor(c.ctx, c.by)
	return h.assessor.Floor(), err
}

// Majority reports how the votes are spread over the sites.
func (a ringClient) Majority(ctx context.Context) (m safety.Majority, err error) {
	return m, a.call(ctx, "GET", "/v1/majority", nil, &m)
}

// ChooseMajority moves most votes to one of two sites. An empty site clears the choice.
// Errors: ErrNotFound, ErrUsage, ErrRing.
func (a ringClient) ChooseMajority(ctx context.Context, site place.SiteID) (m safety.Majority, err error) {
	return m, a.call(ctx, "PUT", "/v1/majority", MajorityRequest{Site: site}, &m)
}

// CommitFloor reports the floor of Storage Commitment.
func (a ringClient) CommitFloor(ctx context.Context) (r safety.FloorReport, err error) {
	return r, a.call(ctx, "GET", "/v1/commitments/floor", nil, &r)
}

// LowerCommitFloor lowers the floor of Storage Commitment for a period. Errors: ErrUsage, ErrRing.
func (a ringClient) LowerCommitFloor(ctx context.Context, req FloorRequest) (r safety.FloorReport, err error) {
	return r, a.call(ctx, "PUT", "/v1/commitments/floor", req, &r)
}

// ResetCommitFloor returns to the normal floor of Storage Commitment. Errors: ErrRing.
func (a ringClient) ResetCommitFloor(ctx context.Context) (r safety.FloorReport, err error) {
	return r, a.call(ctx, "DELETE", "/v1/commitments/floor", nil, &r)
}
