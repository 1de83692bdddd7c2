package health

import (
	"github.com/prometheus/client_golang/prometheus"

	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/link"
)

// traffic tells how many bytes went to each other node and came from it.
type traffic struct {
	member         *member.Member
	sent, received *prometheus.Desc
}

func newTraffic(m *member.Member) *traffic {
	labels := []string{"node", "site"}
	return &traffic{
		member:   m,
		sent:     prometheus.NewDesc("osteon_link_sent_bytes_total", "Bytes sent to another node, without headers of UDP and TCP.", labels, nil),
		received: prometheus.NewDesc("osteon_link_received_bytes_total", "Bytes received from another node, without headers of UDP and TCP.", labels, nil),
	}
}

// Describe implements prometheus.Collector.
func (t *traffic) Describe(out chan<- *prometheus.Desc) {
	out <- t.sent
	out <- t.received
}

// Collect implements prometheus.Collector.
func (t *traffic) Collect(out chan<- prometheus.Metric) {
	names := map[place.NodeID]string{}
	for _, m := range t.member.Topology().Nodes() {
		names[m.ID] = m.Name
	}
	type ends struct{ name, site string }
	sums := map[ends]link.Traffic{} // a node that was replaced may have given its name to another
	for _, p := range t.member.Link().Traffic() {
		if name, ok := names[p.Peer.Node]; ok {
			sum := sums[ends{name, string(p.Peer.Site)}]
			sum.Sent += p.Sent
			sum.Received += p.Received
			sums[ends{name, string(p.Peer.Site)}] = sum
		}
	}
	for to, sum := range sums {
		out <- prometheus.MustNewConstMetric(t.sent, prometheus.CounterValue, float64(sum.Sent), to.name, to.site)
		out <- prometheus.MustNewConstMetric(t.received, prometheus.CounterValue, float64(sum.Received), to.name, to.site)
	}
}
