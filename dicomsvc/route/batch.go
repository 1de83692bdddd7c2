package route

import "osteon/dicomsvc/internal/batch"

// A route acts on the studies that arrive, and a batch on many that are stored. These names let the
// packages of node run batches.
type (
	// Batches starts, runs and shows batches.
	Batches = batch.Service
	// BatchConfig is what NewBatches needs.
	BatchConfig = batch.Config
	// A BatchRequest starts a batch.
	BatchRequest = batch.Request
	// A BatchPreview says what a BatchRequest would let leave.
	BatchPreview = batch.Preview
	// BatchProgress tells how far a batch has come.
	BatchProgress = batch.Progress
	// BatchProblems is a page of the studies that failed or left in part.
	BatchProblems = batch.Problems
	// A BatchLinkRequest has the options for the links of a batch.
	BatchLinkRequest = batch.LinkRequest
	// A BatchLink is a link that a batch has made.
	BatchLink = batch.Link
)

// NewBatches returns a service that does no background work until its Run is called.
func NewBatches(cfg BatchConfig) *Batches { return batch.New(cfg) }
