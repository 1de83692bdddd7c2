package health

import "fmt"

// syslogConcerns reports whether the audit repository takes this node's records.
func (rep *Reporter) syslogConcerns() []Finding {
	if rep.cfg.Syslog == nil {
		return nil
	}
	f := Finding{Check: "audit repository", Health: HealthGood, Found: "deliveries to the audit repository are not failing"}
	if err := rep.cfg.Syslog.Failure(); err != nil {
		f.Health, f.Found = HealthWarn, fmt.Sprintf("audit records are queued, because the repository does not accept them: %v", err)
		f.Remedy = "Check that the repository runs, and check audit.syslog in the configuration. The node retries by itself."
	}
	return []Finding{f}
}
