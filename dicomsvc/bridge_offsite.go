package dicomsvc

import "osteon/dicomsvc/offsite"

type CopyPolicy = offsite.Policy
type CopyStatus = offsite.Status
type CopyRemains = offsite.Remains
