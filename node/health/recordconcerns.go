package health

import (
	"errors"
	"fmt"

	"osteon/dicomsvc/audit"
)

// checkAuditRecords is the name by which the alert rules select the check.
const checkAuditRecords = "audit records"

// recordConcerns reports whether this node can write audit records, and whether its store is intact.
func (rep *Reporter) recordConcerns() []Finding {
	f := Finding{Check: checkAuditRecords, Health: HealthGood, Found: "the node writes its audit records"}
	switch s := rep.cfg.Recorder.State(); {
	case s.Err != nil:
		effect := "serves requests that may go unrecorded"
		if s.Refusing {
			effect = "refuses requests for patient data"
		}
		f.Health, f.Found = HealthBad, fmt.Sprintf("the node cannot write audit records and %s (%d records lost): %v", effect, s.Lost, s.Err)
		f.Remedy = "Free space on the node's disk, or repair the disk and restart the node. A restart loses the records that wait in memory."
	case errors.Is(s.Damage, audit.ErrSetAside) && s.Lost == 0:
		f.Health, f.Found = HealthWarn, s.Damage.Error()
		f.Remedy = "Tell the security officer, keep the moved directory, and run osteon audit verify. A restart of the node clears this warning."
	case s.Damage != nil && !errors.Is(s.Damage, audit.ErrSetAside):
		f.Health, f.Found = HealthBad, s.Damage.Error()
		f.Remedy = "Tell the security officer, run osteon audit verify, and repair the node as docs/guide/audit-integrity.md describes."
	case s.Lost > 0:
		f.Health, f.Found = HealthWarn, fmt.Sprintf("%d audit records were lost since the node started", s.Lost)
		f.Remedy = "Tell the security officer; osteon audit list shows when. A restart of the node clears this warning."
	}
	return []Finding{f}
}
