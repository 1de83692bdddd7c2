package dicomsvc

import "osteon/dicomsvc/commitment"

type CommitmentRequest = commitment.Request
type OpenCommitment = commitment.OpenRequest
