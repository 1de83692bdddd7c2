package setting

import "time"

// Compression is set while the job that compresses old packs runs. It needs edition 5.
var Compression = Key[CompressionJob]{"compress/job", record[CompressionJob]()}

// A CompressionJob is one run of the job that compresses old packs.
type CompressionJob struct {
	Since time.Time `json:"since"`
	// Bytes is the size of the uncompressed packs at the start. It is 0 if they were not counted.
	Bytes int64 `json:"bytes,omitempty"`
	// Problems says, by node ID, why a node's last pass left packs uncompressed.
	Problems map[string]string `json:"problems,omitempty"`
	// Lost lists the IDs of uncompressed packs that a node has found damaged beyond repair.
	Lost []string `json:"lost,omitempty"`
}

// Dense describes the job that makes old packs dense. It needs edition 6. The job is off without it.
var Dense = Key[DenseJob]{"compress/dense", record[DenseJob]()}

// DenseAfter is how long a study must have received nothing, unless an admin says otherwise.
const DenseAfter = 90 * 24 * time.Hour

// A DenseJob is off if its age is zero. That is stored too, so that a restored ring keeps it off.
type DenseJob struct {
	Version          int       `json:"version"`
	OlderThanSeconds int64     `json:"older_than_seconds"`
	Since            time.Time `json:"since,omitzero"`
}

// NewDenseJob returns the job that an admin has asked for at a time, or a new ring's for the zero time.
func NewDenseJob(olderThan time.Duration, since time.Time) DenseJob {
	return DenseJob{1, int64(olderThan / time.Second), since.UTC()}
}

// OlderThan returns how long a study must have received nothing.
func (j DenseJob) OlderThan() time.Duration { return time.Duration(j.OlderThanSeconds) * time.Second }
