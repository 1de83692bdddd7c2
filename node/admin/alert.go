package admin

import (
	"context"
	"net/url"

	"osteon/dicomsvc/webhook"
	"osteon/node/internal/alert"
)

// alertBytesMax has room for the largest CA and all addresses, escaped as JSON.
const alertBytesMax = 4 * webhook.CABytesMax

// The requests and answers of the routes for alerts.
type (
	// AlertRequest adds or replaces a receiver.
	AlertRequest = alert.Request
	// AlertReceiver is a receiver with the result of its last delivery.
	AlertReceiver = alert.Receiver
	// AlertTest is the result of a test message.
	AlertTest = alert.TestResult
)

// alertAPI manages the receivers of alerts.
type alertAPI struct{ alerts *alert.Service }

func (h *alertAPI) list(c call) ([]AlertReceiver, error) { return h.alerts.List(c.ctx) }

func (h *alertAPI) add(c call, req AlertRequest) (AlertReceiver, error) {
	added, err := h.alerts.Add(c.ctx, c.by, req)
	if err == nil && c.visit != nil {
		c.visit.addObject(added.Destination())
	}
	return added, err
}

func (h *alertAPI) remove(c call) (none, error) {
	return none{}, h.alerts.Remove(c.ctx, c.by, c.path("name"))
}

func (h *alertAPI) test(c call) (AlertTest, error) { return h.alerts.Test(c.ctx, c.path("name")) }

// Alerts lists the receivers of alerts.
func (a ringClient) Alerts(ctx context.Context) (list []AlertReceiver, err error) {
	return list, a.call(ctx, "GET", "/v1/alerts", nil, &list)
}

// AddAlert adds or replaces a receiver of alerts. Errors: ErrUsage, ErrRing.
func (a ringClient) AddAlert(ctx context.Context, req AlertRequest) (r AlertReceiver, err error) {
	return r, a.call(ctx, "POST", "/v1/alerts", req, &r)
}

// RemoveAlert removes a receiver of alerts. Errors: ErrNotFound, ErrRing.
func (a ringClient) RemoveAlert(ctx context.Context, name string) error {
	return a.call(ctx, "DELETE", "/v1/alerts/"+url.PathEscape(name), nil, &none{})
}

// TestAlert sends a test message. The result says if it was not delivered. Errors: ErrNotFound.
func (a ringClient) TestAlert(ctx context.Context, name string) (result AlertTest, err error) {
	return result, a.call(ctx, "POST", "/v1/alerts/"+url.PathEscape(name)+"/test", nil, &result)
}
