package admin

import (
	"context"
	"net/url"

	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/route"
)

// ruleClient holds the calls that manage routing rules.
type ruleClient struct{ conn }

// RoutingRules lists the rules with what they have done.
func (a ruleClient) RoutingRules(ctx context.Context) (list []route.Status, err error) {
	return list, a.call(ctx, "GET", "/v1/routes", nil, &list)
}

// AddRoutingRule checks and saves a new rule. Errors: ErrUsage, ErrNotFound, ErrRing.
func (a ruleClient) AddRoutingRule(ctx context.Context, r route.Request) (s route.Status, err error) {
	return s, a.call(ctx, "POST", "/v1/routes", r, &s)
}

// SetRoutingRule changes the fields of a rule that r names. Errors: ErrUsage, ErrNotFound, ErrRing.
func (a ruleClient) SetRoutingRule(ctx context.Context, name string, r route.Request) (s route.Status, err error) {
	return s, a.call(ctx, "POST", "/v1/routes/"+url.PathEscape(name), r, &s)
}

// RemoveRoutingRule removes a rule and drops the studies that it queued. Errors: ErrNotFound, ErrRing.
func (a ruleClient) RemoveRoutingRule(ctx context.Context, name string) error {
	return a.call(ctx, "DELETE", "/v1/routes/"+url.PathEscape(name), nil, &none{})
}

// TestRoutingRule tries a condition on past studies, and sends nothing. Errors: ErrUsage, ErrNotFound.
func (a ruleClient) TestRoutingRule(ctx context.Context, t route.Trial) (r route.Report, err error) {
	return r, a.call(ctx, "POST", "/v1/route-tests", t, &r)
}

// DeviceRules lists the rules for what devices send and receive.
func (a ruleClient) DeviceRules(ctx context.Context) (list []route.DeviceStatus, err error) {
	return list, a.call(ctx, "GET", "/v1/device-rules", nil, &list)
}

// AddDeviceRule checks and saves a rule for one device. Errors: ErrUsage, ErrRing.
func (a ruleClient) AddDeviceRule(ctx context.Context, r route.DeviceRule) (saved route.DeviceRule, err error) {
	return saved, a.call(ctx, "POST", "/v1/device-rules", r, &saved)
}

// RemoveDeviceRule removes a device's rule. Its corrections stay. Errors: ErrNotFound, ErrRing.
func (a ruleClient) RemoveDeviceRule(ctx context.Context, name string) error {
	return a.call(ctx, "DELETE", "/v1/device-rules/"+url.PathEscape(name), nil, &none{})
}

// TestDeviceRule tries a rule on past studies, and changes nothing. Errors: ErrUsage, ErrNotFound.
func (a ruleClient) TestDeviceRule(ctx context.Context, t route.DeviceTrial) (r route.DeviceReport, err error) {
	return r, a.call(ctx, "POST", "/v1/dry-run/device-rules", t, &r)
}

// RehearseRoutingRule returns what SetRoutingRule would, and changes nothing.
func (a ruleClient) RehearseRoutingRule(ctx context.Context, name string, r route.Request) (s route.Status, err error) {
	return s, a.call(ctx, "POST", "/v1/dry-run/routes/"+url.PathEscape(name), r, &s)
}

// RehearseProfile says how much more would leave after ReplaceProfile.
func (a ruleClient) RehearseProfile(ctx context.Context, p deid.Profile) (w route.Widening, err error) {
	return w, a.call(ctx, "POST", "/v1/dry-run/deidentify/profiles/"+url.PathEscape(p.Name), p, &w)
}
