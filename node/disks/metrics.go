package disks

import (
	"github.com/prometheus/client_golang/prometheus"

	"osteon/erasure/place"
)

// diskMetrics are figures of each disk, as tendDisks saw it last.
type diskMetrics struct {
	manager                    *Manager
	free, size, errors, failed *prometheus.Desc
}

// Metrics returns the collector of the osteon_disk_* metrics.
func (mg *Manager) Metrics() prometheus.Collector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"disk", "path"}, nil)
	}
	return diskMetrics{
		manager: mg,
		free:    desc("osteon_disk_free_bytes", "Free space of a disk with shards."),
		size:    desc("osteon_disk_size_bytes", "Size of a disk with shards."),
		errors:  desc("osteon_disk_errors_total", "Errors of a disk with shards since the node started."),
		failed:  desc("osteon_disk_failed", "1 for a disk that failed: what it held is made again elsewhere."),
	}
}

// Describe is that of a prometheus.Collector.
func (m diskMetrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.free, m.size, m.errors, m.failed} {
		out <- d
	}
}

// Collect is that of a prometheus.Collector.
func (m diskMetrics) Collect(out chan<- prometheus.Metric) {
	paths := map[place.DiskID]string{m.manager.id.Disk: m.manager.member.Dir()}
	failed := map[place.DiskID]float64{}
	for _, e := range m.manager.member.Disks() {
		if !e.Retired {
			paths[e.Disk] = e.Path
			if e.Failed != "" {
				failed[e.Disk] = 1
			}
		}
	}
	tell := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, id place.DiskID) {
		out <- prometheus.MustNewConstMetric(d, kind, v, id.String(), paths[id])
	}
	for id := range paths {
		tell(m.failed, prometheus.GaugeValue, failed[id], id)
	}
	seen := m.manager.seen.Load()
	if seen == nil {
		return
	}
	for _, d := range seen.disks {
		if _, listed := paths[d.ID]; !listed {
			continue
		}
		tell(m.free, prometheus.GaugeValue, float64(d.Free), d.ID)
		tell(m.size, prometheus.GaugeValue, float64(d.Total), d.ID)
		tell(m.errors, prometheus.CounterValue, float64(d.Errors), d.ID)
	}
}
