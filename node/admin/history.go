package admin

import (
	"cmp"

	"osteon/node/history"
)

// historyAPI serves the ring's capacity, throughput and latency over time.
type historyAPI struct{ history *history.History }

func (h *historyAPI) capacity(c call) (history.CapacityReport, error) {
	return h.history.Capacity.Report(c.ctx), nil
}

func (h *historyAPI) traffic(c call) (history.TrafficReport, error) {
	return h.history.Traffic.Report(c.ctx, history.Span(cmp.Or(c.query.Get("span"), "1h")))
}
