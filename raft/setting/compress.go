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
