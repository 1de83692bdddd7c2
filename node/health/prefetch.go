package health

// prefetchMetrics adds the earlier studies that this node holds for its site's appointments.
func (rep *Reporter) prefetchMetrics(gauge func(name, help string, value func() float64)) {
	status := rep.cfg.Prefetch
	if status == nil {
		return
	}
	gauge("osteon_prefetch_ready_studies", "Earlier studies that this node holds whole for appointments at its site.", func() float64 { return float64(status().Ready) })
	gauge("osteon_prefetch_waiting_studies", "Earlier studies for appointments that have not yet arrived at this node.", func() float64 { return float64(status().Waiting) })
	gauge("osteon_prefetch_skipped_studies", "Earlier studies for appointments that do not fit into this node's hot copies.", func() float64 { return float64(status().Skipped) })
}
