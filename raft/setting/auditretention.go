package setting

import (
	"errors"
	"time"

	"osteon/raft/catalog"
)

// AuditKeep holds the retention of audit records. Read it with AuditRetentionOf.
var AuditKeep = Key[AuditRetention]{"audit/retention", record[AuditRetention]()}

// AuditYearsDefault is the period for which HIPAA (45 CFR 164.316) requires documentation.
const AuditYearsDefault = 6

// AuditRetention says how long audit records are kept.
type AuditRetention struct {
	Years int `json:"years"`
	// Earlier is the Limit at the time of the last change. Older records may be gone already.
	Earlier time.Time `json:"earlier,omitzero"`
}

// AuditRetentionOf returns the ring's retention. With an error it returns the default.
func AuditRetentionOf(from Source) (AuditRetention, error) {
	r, err := AuditKeep.Get(from)
	if errors.Is(err, catalog.ErrNotFound) {
		err = nil
	}
	if err != nil || r.Years < 1 {
		r = AuditRetention{Years: AuditYearsDefault}
	}
	return r, err
}

// Cutoff returns the time before which records are due for removal.
func (r AuditRetention) Cutoff(now time.Time) time.Time { return now.UTC().AddDate(-r.Years, 0, 0) }

// Limit returns the time before which records may rightly be missing. It is later than Cutoff if
// the retention used to be shorter.
func (r AuditRetention) Limit(now time.Time) time.Time {
	if cutoff := r.Cutoff(now); cutoff.After(r.Earlier) {
		return cutoff
	}
	return r.Earlier
}
