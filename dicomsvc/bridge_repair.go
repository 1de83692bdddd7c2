package dicomsvc

import "osteon/dicomsvc/repair"

type RepairPolicy = repair.Policy
type RepairStatus = repair.Status
type ScrubPolicy = repair.ScrubPolicy
type ScrubStatus = repair.ScrubStatus
