// Package bucket keeps the names of release 33c290f for programs that were written against it.
// New code imports osteon/erasure/bucket.
package bucket

import "osteon/erasure/bucket"

type (
	Bucket = bucket.Bucket
	Config = bucket.Config
	File   = bucket.File
	Object = bucket.Object
)

var (
	ErrConfig   = bucket.ErrConfig
	ErrNotFound = bucket.ErrNotFound
)

func Open(cfg Config) (*Bucket, error) { return bucket.Open(cfg) }
