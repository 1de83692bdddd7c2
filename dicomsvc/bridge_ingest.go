package dicomsvc

import "osteon/dicomsvc/ingest"

type Outcome = ingest.Outcome
type PutRequest = ingest.PutRequest
type PutResult = ingest.PutResult
type Poisoned = ingest.Poisoned

const OutcomeStored = ingest.OutcomeStored
const OutcomeIdentical = ingest.OutcomeIdentical
const OutcomeFurtherVersion = ingest.OutcomeFurtherVersion
const OutcomeLimbo = ingest.OutcomeLimbo
const OutcomeRejected = ingest.OutcomeRejected
